//! Keeps the repository tidy: short functions and files, private state, no files that import each other in a circle, no
//! leftovers, maps and examples that are true.
//!
//! Each rule names the file and line that breaks it. The rules about sizes are ratchets: each exception is listed with its
//! size, and may only shrink.

mod cycles;
mod documents;
mod fields;
mod imports;
mod lengths;
mod planner;
mod ratchet;
mod source;
mod words;
