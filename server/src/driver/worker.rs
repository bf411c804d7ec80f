//! The thread that runs the [jobs](zk_core::job) of the core.

use std::sync::mpsc::{Sender, channel};
use std::{io, thread};

use zk_core::Input;
use zk_core::job::Job;

use crate::handle::Handle;

/// The thread ends when this is dropped. Bound of its queue: the core waits for each job before it starts the
/// next of that kind, unless a role or a link has ended.
pub struct Worker(Sender<Job>);

impl Worker {
    /// # Errors
    /// The system starts no thread.
    pub fn start(driver: Handle) -> io::Result<Self> {
        let (sender, jobs) = channel::<Job>();
        let run = move || {
            jobs.into_iter()
                .filter_map(|job| job.run(&mut || {}))
                .for_each(|done| driver.input(Input::Worked(done)));
        };
        thread::Builder::new().name("jobs".to_owned()).spawn(run)?;
        Ok(Self(sender))
    }

    pub(super) fn run(&self, job: Job) {
        // A panic of the thread ends the process.
        drop(self.0.send(job));
    }
}
