# Alerts of ZkEnsemble: a plain rule file, which the chart wraps into a PrometheusRule. `rule_files:` takes it as it is.
# What each one means and what to do is in docs/runbook.md. Metrics named `zk_ensemble_*` come from the operator, the others
# from the servers, under upstream's names.
groups:
  - name: zkensemble
    rules:
      # --- The data ---
      - alert: MembersDivergent
        expr: max by (namespace, ensemble) (zk_ensemble_divergent_members) > 0
        labels:
          severity: critical
        annotations:
          summary: Members of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} hold different data.
          description: "{{ $value }} member(s) differ from the majority at the same zxid. Clients connected to them read what the others never had."
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#membersdivergent

      - alert: DigestMismatch
        # The count stays until the process ends; the condition says whether it still matters.
        expr: |
          max by (namespace, ensemble, member) (zk_ensemble_member_digest_mismatches) > 0
          and on (namespace, ensemble)
          min by (namespace, ensemble) (zk_ensemble_condition{type="MembersConsistent"}) == 0
        labels:
          severity: critical
        annotations:
          summary: Member {{ $labels.member }} of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} saw a digest that is not its own.
          description: "{{ $value }} transaction(s) gave it another tree than its leader has. One of the two is wrong; rollouts wait until it is known which."
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#digestmismatch

      - alert: EpochFileUnhealthy
        expr: min by (namespace, ensemble, member) (zk_ensemble_member_epoch_files_healthy) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Epoch files of member {{ $labels.member }} of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} are unreadable or wrong.
          description: It serves now, but may not come back from a restart.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#epochfileunhealthy

      - alert: ResyncFailed
        expr: sum by (namespace, ensemble) (increase(zk_ensemble_resyncs_total{result="failed"}[15m])) > 0
        labels:
          severity: critical
        annotations:
          summary: A member of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} could not take over the leader's data.
          description: It takes no part until it has. What it held before is kept in its data directory.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#resyncfailed

      # --- The quorum ---
      - alert: QuorumLost
        expr: |
          min by (namespace, ensemble) (zk_ensemble_condition{type="Available"}) == 0
          unless max by (namespace, ensemble) (zk_ensemble_rollout_phase{phase="Bootstrapping"}) == 1
          unless max by (namespace, ensemble) (zk_ensemble_synced_voters) > max by (namespace, ensemble) (zk_ensemble_voters) / 2
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} has no quorum and serves no clients.
          description: No leader has had a synced majority of the voters for a minute.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#quorumlost

      - alert: NotServing
        expr: |
          min by (namespace, ensemble) (zk_ensemble_condition{type="Available"}) == 0
          and (
            max by (namespace, ensemble) (zk_ensemble_rollout_phase{phase="Bootstrapping"}) == 1
            or max by (namespace, ensemble) (zk_ensemble_synced_voters) > max by (namespace, ensemble) (zk_ensemble_voters) / 2
          )
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} serves no clients.
          description: It has not started yet, or it has a quorum and no ready pod.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#notserving

      - alert: EnsembleUnreachable
        expr: min by (namespace, ensemble) (zk_ensemble_condition{type="Available"}) == -1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The operator cannot reach the members of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }}.
          description: Kubernetes reports them as ready, so they may serve clients. The operator takes no steps.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#ensembleunreachable

      - alert: VotersNotSpread
        expr: min by (namespace, ensemble) (zk_ensemble_condition{type="VotersSpread"}) == 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The loss of one node or zone would end the quorum of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }}.
          description: The condition VotersSpread names the place, and the member to move.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#votersnotspread

      - alert: PodRefused
        expr: min by (namespace, ensemble) (zk_ensemble_condition{type="PodsAdmitted"}) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The cluster refuses a member of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }}.
          description: The condition PodsAdmitted quotes the quota, limit range or webhook.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#podrefused

      # A single voter is always at risk, by choice. The metric counts the leader among the synced.
      - alert: QuorumAtRisk
        expr: |
          max by (namespace, ensemble) (zk_ensemble_synced_voters)
            == floor(max by (namespace, ensemble) (zk_ensemble_voters > 1) / 2) + 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} stops serving when one more voter fails.
          description: Only {{ $value }} voters are synced, which is the bare quorum.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#quorumatrisk

      - alert: SplitLeader
        expr: max by (namespace, ensemble) (zk_ensemble_leaders) > 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} members of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} say that they lead."
          description: One of them has lost its quorum and should have noticed by now.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#splitleader

      - alert: MemberUnreachable
        expr: max by (namespace, ensemble, member) (zk_ensemble_member_up) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.member }} of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} does not answer the operator.
          description: It is down, has no pod, or the network between the two is cut. Without its word rollouts wait.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#memberunreachable

      # --- Memory and disks ---
      - alert: WritesRefused
        expr: max by (namespace, ensemble, resource) (zk_ensemble_writes_refused) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} refuses writes that add data, because its {{ $labels.resource }} is full.
          description: Reads, deletes and sessions go on. Delete znodes, or give the members more {{ $labels.resource }}.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#writesrefused

      # The short range finds fast growth. The long one finds slow growth days ahead.
      - alert: MemoryWillFill
        expr: |
          (
            predict_linear(max by (namespace, ensemble) (zk_ensemble_member_memory_data_bytes)[6h:5m], 24 * 3600)
              > min by (namespace, ensemble) (zk_ensemble_member_memory_data_max_bytes)
            or
            predict_linear(max by (namespace, ensemble) (zk_ensemble_member_memory_data_bytes)[1d:5m], 4 * 24 * 3600)
              > min by (namespace, ensemble) (zk_ensemble_member_memory_data_max_bytes)
          )
          and
          max by (namespace, ensemble) (zk_ensemble_member_memory_data_bytes / zk_ensemble_member_memory_data_max_bytes) > 0.5
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: The data of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} will fill its memory within four days.
          description: If the data goes on growing at this rate, the leader will refuse writes that add data.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#memorywillfill

      - alert: MemberOutOfMemory
        expr: time() - max by (namespace, ensemble, member) (zk_ensemble_member_oom_killed_timestamp_seconds) < 3600
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.member }} of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} was killed for lack of memory.
          description: The other members have the same data and the same limit. Raise the memory in spec.resources.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#memberoutofmemory

      - alert: DiskPressure
        expr: min by (namespace, ensemble) (zk_ensemble_condition{type="StorageHealthy"}) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A disk of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} is nearly full.
          description: If the disk of the leader is full, the leader refuses writes that add data.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#diskpressure

      # Logs grow and are purged, so the trend is taken over several rounds of that, and only of disks that are half full.
      - alert: DiskWillFill
        expr: |
          (
            predict_linear(min by (namespace, ensemble, member) (zk_ensemble_member_disk_free_bytes)[6h:5m], 24 * 3600) < 0
            or
            predict_linear(min by (namespace, ensemble, member) (zk_ensemble_member_disk_free_bytes)[1d:5m], 4 * 24 * 3600) < 0
          )
          and
          min by (namespace, ensemble, member) (zk_ensemble_member_disk_free_bytes / zk_ensemble_member_disk_total_bytes) < 0.5
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: The disk of member {{ $labels.member }} of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} will be full within four days.
          description: If the disk goes on filling at this rate, the member will have no room for new data.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#diskwillfill

      - alert: HighFsyncTime
        expr: rate(fsynctime_sum[5m]) / rate(fsynctime_count[5m]) > 100
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: ZooKeeper server {{ with $labels.pod }}{{ $labels.namespace }}/{{ . }}{{ else }}{{ $labels.instance }}{{ end }} waits {{ $value | printf "%.0f" }} ms for each fsync.
          description: Every write waits for the disks of a majority, so a slow one slows all clients, and a slower one costs the member its place.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#highfsynctime

      - alert: OutstandingRequests
        expr: min_over_time(outstanding_requests[5m]) > 100
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: ZooKeeper server {{ with $labels.pod }}{{ $labels.namespace }}/{{ . }}{{ else }}{{ $labels.instance }}{{ end }} is behind by {{ $value }} requests.
          description: Requests come faster than they are answered, and have for ten minutes.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#outstandingrequests

      # --- Certificates ---
      # Those that clients see, and those that members show each other, whatever writes them.
      - alert: CertificateExpires
        expr: tls_certificate_expiry_timestamp_seconds - time() < 14 * 24 * 3600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A certificate of ZooKeeper server {{ with $labels.pod }}{{ $labels.namespace }}/{{ . }}{{ else }}{{ $labels.instance }}{{ end }} expires within 14 days.
          description: "{{ if gt $value 0.0 }}It expires in {{ $value | humanizeDuration }}{{ else }}It has expired{{ end }}. The server shows it for {{ $labels.port }} connections, which fail from then on."
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#certificateexpires

      # --- Backups ---
      - alert: BackupFailing
        expr: min by (namespace, ensemble) (zk_ensemble_condition{type="BackupHealthy"}) < 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The backups of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} fail.
          description: The condition BackupHealthy names the cause.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#backupfailing

      - alert: BackupOld
        expr: |
          time() - max by (namespace, ensemble) (zk_ensemble_backup_last_archived_timestamp_seconds) > 300
          or
          time() - max by (namespace, ensemble) (zk_ensemble_backup_next_timestamp_seconds) > 3600
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The newest backup of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} is old.
          description: A restore would lack the latest writes, or a scheduled snapshot is overdue.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#backupold

      - alert: BackupUnverified
        expr: time() - max by (namespace, ensemble) (zk_ensemble_backup_last_verified_timestamp_seconds) > 3 * 3600
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: No backup of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} was verified in three hours.
          description: It is not known whether a restore would work.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#backupunverified

      - alert: BackupHasGap
        expr: time() - max by (namespace, ensemble) (zk_ensemble_backup_gap_timestamp_seconds > 0) < 3600
        labels:
          severity: warning
        annotations:
          summary: The backups of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} have a gap.
          description: Some earlier times cannot be restored. The field status.backup.gap names the cause.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#backuphasgap

      - alert: BackupDamaged
        expr: max by (namespace, ensemble) (zk_ensemble_backup_damaged) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A backup of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} is damaged or was deleted.
          description: The field status.backup.damage names the objects.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#backupdamaged

      - alert: BackupRetentionFailing
        expr: max by (namespace, ensemble) (zk_ensemble_backup_retention_failing) > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The expired backups of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} are not deleted.
          description: The store fills. The field status.backup.retentionError names the cause.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#backupretentionfailing

      - alert: BackupClockWrong
        expr: max by (namespace, ensemble) (zk_ensemble_backup_clock_wrong) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The backup agent and the leader of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} have different clocks.
          description: If the clock of the leader is wrong, a restore by time gives other data than you expect.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#backupclockwrong

      # --- The operator ---
      - alert: RolloutStalled
        expr: max by (namespace, ensemble) (zk_ensemble_rollout_phase{phase="Stalled"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The rollout of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} stands still.
          description: It has made no progress for progressDeadlineSeconds. The condition Progressing names what it waits for.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#rolloutstalled

      - alert: DrainOverran
        expr: sum by (namespace, ensemble) (increase(zk_ensemble_drain_overruns_total[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: A member of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} was killed before it had drained.
          description: Nothing acknowledged is lost, but its clients saw their connections break, and its next start takes longer.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#drainoverran

      - alert: PassesFail
        expr: sum(increase(controller_runtime_reconcile_errors_total{controller="zkensemble"}[15m])) >= 10
        labels:
          severity: warning
        annotations:
          summary: zk-operator fails to look after an ensemble.
          description: Its log names the ensemble and the cause. What it cannot do waits; the members go on serving.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#passesfail

      # Kubernetes restarts the operator once this has lasted 10 minutes, because /live fails then.
      - alert: PassesStuck
        expr: |
          sum(workqueue_depth{name="zkensemble"}) > 0
          and
          sum(increase(controller_runtime_reconcile_total{controller="zkensemble"}[5m])) == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: zk-operator has looked after no ensemble for 5 minutes.
          description: "{{ $value }} ensemble(s) wait for it. The members go on serving."
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#passesstuck

      - alert: WatchNotCurrent
        expr: min by (resource) (zk_operator_watch_current) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: zk-operator does not see changes of {{ $labels.resource }}.
          description: The API server refuses or does not answer its watch. The operator acts late, and less than it could.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#watchnotcurrent

      # Without the operator all alerts above that rest on it are silent.
      - alert: OperatorDown
        expr: absent(leader_election_master_status{name="zk-operator"} == 1)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: No zk-operator is at work.
          description: Ensembles go on serving, but no operator restarts, repairs or watches them.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#operatordown
