//! Does one long job at a time, on a thread of its own. The caller asks again and again until the job is done. If it
//! stops asking, the job stops, and its memory is freed.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use zk_member_api::insight::{PastAsked, Reply, Unanswered};

use crate::answer::Answer;
use crate::subtree::PastSubtree;

/// How long a question waits for its job.
const WAIT: Duration = Duration::from_millis(400);
/// A job ends if its caller is silent for this long. Between two pages, the caller also waits for the leader.
const MAX_WAIT: Duration = Duration::from_secs(5);
const PAGES_TIMEOUT: Duration = Duration::from_secs(30);

/// The result of a job.
#[derive(Debug)]
pub enum JobOutput {
    Answer(Answer),
    /// The caller goes on with the pages.
    Pages(Box<PastSubtree>),
}

impl JobOutput {
    #[must_use]
    pub fn of(past_subtree: PastSubtree, asked: &PastAsked) -> Self {
        if asked.deep {
            Self::Pages(Box::new(past_subtree))
        } else {
            Self::Answer(Answer::of(&past_subtree.past()))
        }
    }
}

#[derive(Debug)]
struct Job {
    ticket: u64,
    asked: Instant,
    /// [`Unanswered::Working`] until the end.
    reply: Reply<Answer>,
    pages: Option<Arc<PastSubtree>>,
    /// The caller has all.
    delivered: bool,
}

/// The present job. One for each process.
#[derive(Debug, Default)]
pub struct JobSlot {
    job: Mutex<Option<Job>>,
    changed: Condvar,
}

impl JobSlot {
    /// The result of the job with this ticket. If there is no job, `work` begins. Its argument takes a line of progress,
    /// and fails if the work has to stop. Blocks for a moment.
    ///
    /// # Errors
    /// There is no result, or none yet.
    pub fn ask(
        self: &Arc<Self>,
        ticket: u64,
        work: impl FnOnce(&dyn Fn(String) -> Result<(), String>) -> Reply<JobOutput> + Send + 'static,
    ) -> Reply<Answer> {
        let mut present = self.job.lock();
        let is_other = |job: &mut Option<Job>| job.as_ref().is_some_and(|job| job.ticket != ticket);
        self.changed.wait_while_for(&mut present, is_other, WAIT);
        if present.is_none() {
            let job_slot = self.clone();
            let thread =
                std::thread::Builder::new().name("insight".to_owned()).spawn(move || job_slot.run(work));
            thread.map_err(|error| Unanswered::NotHere(format!("no thread for the job: {error}")))?;
            let reply = Err(Unanswered::Working("starting".to_owned()));
            *present = Some(Job { ticket, asked: Instant::now(), reply, pages: None, delivered: false });
        }
        let works = |job: &Job| matches!(job.reply, Err(Unanswered::Working(_)));
        self.changed.wait_while_for(
            &mut present,
            |job| job.as_ref().is_some_and(|job| job.ticket == ticket && works(job)),
            WAIT,
        );
        let job = present.as_mut().filter(|job| job.ticket == ticket);
        let job =
            job.ok_or_else(|| Unanswered::Working("waiting for the command of another user".to_owned()))?;
        (job.asked, job.delivered) = (Instant::now(), !works(job) && job.pages.is_none());
        self.changed.notify_all();
        job.reply.clone()
    }

    /// The page `after` a path. The last page ends the job.
    ///
    /// # Errors
    /// The job has ended.
    pub fn page(&self, ticket: u64, after: Option<&str>) -> Reply<Answer> {
        let past_subtree =
            self.job.lock().as_ref().filter(|job| job.ticket == ticket).and_then(|job| job.pages.clone());
        let gone =
            || Unanswered::NotHere("it has restarted, or waited too long for the next page".to_owned());
        let page = past_subtree.ok_or_else(gone)?.page(after);
        if let Some(job) = self.job.lock().as_mut().filter(|job| job.ticket == ticket) {
            (job.asked, job.delivered) = (Instant::now(), page.more_after.is_none());
        }
        self.changed.notify_all();
        Ok(Answer::of(&page))
    }

    fn run(&self, work: impl FnOnce(&dyn Fn(String) -> Result<(), String>) -> Reply<JobOutput>) {
        let report = |line: String| {
            let mut job = self.job.lock();
            let job =
                job.as_mut().filter(|job| job.asked.elapsed() < MAX_WAIT).ok_or("the caller was silent")?;
            job.reply = Err(Unanswered::Working(line));
            Ok(())
        };
        let (reply, pages) = match work(&report) {
            Ok(JobOutput::Answer(value)) => (Ok(value), None),
            Ok(JobOutput::Pages(past_subtree)) => {
                let past = past_subtree.past();
                (Ok(Answer::of(&past)), past.node.map(|_| Arc::from(past_subtree)))
            }
            Err(why) => (Err(why), None),
        };
        let max_wait = if pages.is_some() { PAGES_TIMEOUT } else { MAX_WAIT };
        let mut present = self.job.lock();
        present.iter_mut().for_each(|job| (job.reply, job.pages) = (reply.clone(), pages.clone()));
        self.changed.notify_all();
        while let Some(end) = present.as_ref().filter(|job| !job.delivered).map(|job| job.asked + max_wait) {
            if end <= Instant::now() {
                break;
            }
            self.changed.wait_until(&mut present, end);
        }
        *present = None;
        self.changed.notify_all();
        // The subtree is freed without the lock.
        drop(present);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use zk_core::tree::DataTree;
    use zk_member_api::insight::At;

    use super::*;
    use crate::{JobProgress, Subtree};

    /// Asks as a caller does. Only the first question may begin the work.
    fn finish(
        job_slot: &Arc<JobSlot>,
        ticket: u64,
        found: impl Fn() -> JobOutput + Copy + Send + 'static,
    ) -> Reply<Answer> {
        let mut replies = (0..50).map(|_| job_slot.ask(ticket, move |_| Ok(found())));
        replies.find(|reply| !matches!(reply, Err(Unanswered::Working(_)))).unwrap()
    }

    #[test]
    fn one_job_runs_at_a_time_and_each_caller_gets_its_own_answer() {
        let (job_slot, (release, released)) = (Arc::<JobSlot>::default(), channel());
        let first = job_slot.ask(1, move |_| Ok(JobOutput::Answer(released.recv().unwrap())));
        assert!(matches!(first, Err(Unanswered::Working(_))));
        let second = job_slot.ask(2, |_| panic!("the job slot is taken"));
        assert!(matches!(second, Err(Unanswered::Working(why)) if why.contains("another user")));
        release.send(Answer::of(&1)).unwrap();
        assert_eq!(finish(&job_slot, 1, || panic!("the job runs already")), Ok(Answer::of(&1)));
        assert_eq!(finish(&job_slot, 2, || JobOutput::Answer(Answer::of(&2))), Ok(Answer::of(&2)));
    }

    #[test]
    fn a_job_ends_if_its_caller_is_silent() {
        let (job_slot, (release, released)) = (Arc::<JobSlot>::default(), channel());
        let (tell, told) = channel();
        let _ = job_slot.ask(1, move |report| {
            released.recv().unwrap();
            tell.send(report("half".to_owned())).unwrap();
            Ok(JobOutput::Answer(Answer::of(&1)))
        });
        job_slot.job.lock().as_mut().unwrap().asked -= MAX_WAIT;
        release.send(()).unwrap();
        assert!(told.recv().unwrap().is_err());
        assert_eq!(finish(&job_slot, 2, || JobOutput::Answer(Answer::of(&2))), Ok(Answer::of(&2)));
    }

    #[test]
    fn only_its_ticket_gets_the_pages_and_the_last_page_frees_the_job_slot() {
        let root = || {
            let asked = PastAsked { path: "/".to_owned(), at: At::Time(0), deep: true };
            let past_subtree =
                Subtree::of(&DataTree::new(), &asked, usize::MAX, &mut JobProgress::new(&mut |_| Ok(())));
            JobOutput::of(past_subtree.unwrap(), &asked)
        };
        let job_slot = Arc::<JobSlot>::default();
        assert!(finish(&job_slot, 1, root).is_ok());
        assert!(matches!(job_slot.page(2, None), Err(Unanswered::NotHere(_))));
        let page = serde_json::to_value(job_slot.page(1, None).unwrap()).unwrap();
        assert_eq!(page["nodes"][0]["path"], "/");
        assert_eq!(finish(&job_slot, 2, || JobOutput::Answer(Answer::of(&2))), Ok(Answer::of(&2)));
        assert!(job_slot.page(1, None).is_err());
    }
}
