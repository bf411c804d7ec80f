//! Collects new transactions in memory as the members commit them. They are pending until the next copy
//! appends them to the head. So a final copy can store them even if the members have stopped by then.
//!
//! The listener asks one member, the *source*. It writes nothing, and takes only transactions that are proven
//! to continue the backup: the source's log has the writer's last transaction right before them. It leaves
//! every other case to a copy.

use std::time::Duration;

use zk_member_api::Zxid;

use super::source::NextTransactions;
use super::state::Writer;
use super::tail::{CopyProgress, LastKnownTxn, LogSource};
use crate::ports::{BackupError, Clock, Members, Store};

/// The pause between two requests for new transactions.
const LISTEN_PAUSE: Duration = Duration::from_millis(100);

/// The answer of a member whose zxid has risen.
struct MemberAdvance {
    /// Its last zxid.
    reached: Zxid,
    next: NextTransactions,
}

impl<S: Store, M: Members, C: Clock> Writer<S, M, C> {
    /// Listens until the monotonic clock shows `deadline`. Returns earlier if a copy is needed now.
    pub(super) async fn listen(&self, deadline: Duration) {
        loop {
            let time_left = deadline.saturating_sub(self.elapsed());
            if time_left.is_zero() {
                return;
            }
            // Without a source that answers, the listener looks again as often as the maintenance task polls. That task may run a
            // copy, which chooses a source.
            let idle_pause = time_left.min(self.settings.pace.maintenance);

            let progress = self.progress.lock().await;
            let position = progress.source.zip(progress.end());
            drop(progress);
            let Some((source, end)) = position else {
                self.archive.clock.sleep(idle_pause).await;
                continue;
            };

            // The lock is free during the wait, so that the maintenance task can copy.
            let answer = self.wait_for_advance(source, end, time_left).await;

            let mut progress = self.progress.lock().await;
            let may_go_on = match answer {
                Ok(None) => true,
                Ok(Some(advance)) => self.accept(&mut progress, source, end, advance),
                Err(_) => {
                    drop(progress);
                    self.archive.clock.sleep(idle_pause).await;
                    self.listen_to_another(source.member).await;
                    continue;
                }
            };
            drop(progress);

            self.archive.clock.sleep(time_left.min(LISTEN_PAUSE)).await;
            if !may_go_on {
                return;
            }
        }
    }

    /// Waits for at most `limit` until the source's zxid rises, and reads what it has after `end`. None if it has nothing new.
    async fn wait_for_advance(
        &self,
        source: LogSource,
        end: LastKnownTxn,
        limit: Duration,
    ) -> Result<Option<MemberAdvance>, BackupError> {
        // `source.reached` may be the start of an epoch, beyond the last transaction. It must not end each wait at once.
        let known = source.reached.max(end.zxid);
        let reached = self.members.wait(source.member, known, limit).await?;
        if reached <= known {
            return Ok(None);
        }

        // The zxid may have risen only by the start of an epoch, so the member is not known to have more transactions.
        // `read_next` then does not ask again after an answer without new ones.
        let is_ahead = false;
        let next = self.read_next(source.member, end, is_ahead).await?;
        Ok(Some(MemberAdvance { reached, next }))
    }

    /// Adds the transactions that `source` has given after `end` to the pending ones. Returns false if a copy is needed.
    fn accept(
        &self,
        progress: &mut CopyProgress,
        source: LogSource,
        end: LastKnownTxn,
        advance: MemberAdvance,
    ) -> bool {
        // A copy has run in the meantime, so the answer is out of date.
        if progress.end() != Some(end) {
            return true;
        }

        // Only the start of an epoch, which has the counter 0, raises a member's zxid without a transaction. Any other
        // empty answer lacks something, so a copy must look into it.
        let NextTransactions::Proven(txns) = advance.next else { return false };
        if txns.is_empty() && advance.reached.counter() != 0 {
            return false;
        }

        // An answer may have only a part of the new transactions. So `reached` counts only when there are none left.
        let reached = if txns.is_empty() { advance.reached } else { source.reached };
        progress.source = Some(LogSource { member: source.member, reached });

        let catalog = self.archive.catalog();
        // The latest time up to which the backup claims to be complete. A much older transaction shows a clock that was set back.
        let marked_until =
            catalog.head().and_then(|head| head.markers.iter().map(|marker| marker.until).max());
        // `append` fails for such a transaction, which needs a new backup. If the pending ones fill a
        // segment, a copy should store them now.
        progress.append(txns, marked_until).is_ok() && !progress.is_full()
    }

    /// Chooses the next member that serves, round robin, but not `failed` again. If there is none, the next copy chooses one.
    async fn listen_to_another(&self, failed: usize) {
        let serving = self.members.serving().await.unwrap_or_default();
        let other = serving
            .iter()
            .find(|member| member.index > failed)
            .or(serving.first().filter(|first| first.index < failed));

        let source = other.map(|member| LogSource { member: member.index, reached: Zxid::default() });
        self.progress.lock().await.source = source;
    }
}
