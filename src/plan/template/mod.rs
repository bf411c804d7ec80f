//! Renders what members start with: `zoo.cfg`, the Secrets that it names, and the Kubernetes objects.
//!
//! All of that together is the *template*. Its *revision* is a hash, and a rollout restarts each member that runs another revision
//! than the wanted one. So an edit of this folder can restart every ensemble of a cluster. The comments say what must not change.
//!
//! | file | question |
//! |---|---|
//! | `zoo_cfg`, `secrets`, `old_servers` | Which settings does a member get? |
//! | `reloaded` | Which of them change without a restart? |
//! | [`objects`] | Which Kubernetes objects does an ensemble have? |
//! | `access` | Who may connect to the members? |
//! | `certificates` | Which certificates does the operator request, and for which host names? |
//! | `own_ca` | Which certificate does it issue itself? |
//! | `revision`, `template_hash`, `fnv` | Which changes need a restart? |
//! | `release`, `server_image` | Which part of the template comes from the version of the operator? |
//! | `transition` | In which steps do TLS between members, its CA and the secret of session passwords change? |

pub(crate) mod access;
pub(crate) mod certificates;
pub(crate) mod fnv;
pub mod objects;
pub(crate) mod old_servers;
pub(crate) mod own_ca;
pub(crate) mod release;
pub(crate) mod reloaded;
pub(crate) mod secrets;
pub(crate) mod server_image;
pub(crate) mod template_hash;
pub(crate) mod transition;
pub(crate) mod zoo_cfg;
