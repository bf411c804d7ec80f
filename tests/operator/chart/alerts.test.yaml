# Run by `promtool test rules`. Each alert is seen silent first, often just short of its time, and then firing with its whole text.
rule_files:
  - ../../../charts/zk-operator/files/alerts.yaml
evaluation_interval: 1m

tests:
  - name: MembersDivergent
    interval: 1m
    input_series:
      - series: 'member_problem{namespace="prod", ensemble="zoo", member="2", pod="zoo-1", reason="MembersDivergent"}'
        values: '0 1 1 0'
    alert_rule_test:
      - alertname: MembersDivergent
        eval_time: 1m
      - alertname: MembersDivergent
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "zoo", member: "2", pod: "zoo-1" }
            exp_annotations:
              summary: Member zoo-1 of ZooKeeper ensemble prod/zoo has wrong data, and its repair has not begun.
              description: The member must copy the leader's data (a resync). On Kubernetes, kubectl zk status says what the resync waits for.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#membersdivergent
      - alertname: MembersDivergent
        eval_time: 3m

  - name: MemberDiverged
    interval: 1m
    input_series:
      - series: 'zk_ensemble_member_diverged_timestamp_seconds{namespace="prod", ensemble="zoo", member="2"}'
        values: '_x5 300x70'
    alert_rule_test:
      - alertname: MemberDiverged
        eval_time: 4m
      - alertname: MemberDiverged
        eval_time: 64m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo", member: "2" }
            exp_annotations:
              summary: Member 2 of ZooKeeper ensemble prod/zoo had wrong data in the last hour.
              description: After the repair, its previous files are in a directory quarantine-* on its volume. Find out why they were wrong.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#memberdiverged
      - alertname: MemberDiverged
        eval_time: 65m

  - name: FilesDamaged
    interval: 1m
    input_series:
      - series: 'scrub_faults{namespace="prod", pod="zoo-0"}'
        values: '0x5 1x5'
    alert_rule_test:
      - alertname: FilesDamaged
        eval_time: 4m
      - alertname: FilesDamaged
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", pod: "zoo-0" }
            exp_annotations:
              summary: ZooKeeper server prod/zoo-0 found a corrupt file in the last hour.
              description: The server repairs its files from memory or from other members. Its disk may be failing.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#filesdamaged

  - name: FilesDamaged at a start
    interval: 1m
    input_series:
      - series: 'scrub_faults{namespace="prod", pod="zoo-1"}'
        values: '1x70'
    alert_rule_test:
      - alertname: FilesDamaged
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", pod: "zoo-1" }
            exp_annotations:
              summary: ZooKeeper server prod/zoo-1 found a corrupt file in the last hour.
              description: The server repairs its files from memory or from other members. Its disk may be failing.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#filesdamaged
      - alertname: FilesDamaged
        eval_time: 65m

  - name: WritesCut
    interval: 1m
    input_series:
      # The pod gets another address, and that is no second alert.
      - series: 'last_cut_timestamp_seconds{namespace="prod", pod="zoo-0", instance="10.0.0.1:8080"}'
        values: '0x5 360'
      - series: 'last_cut_timestamp_seconds{namespace="prod", pod="zoo-0", instance="10.0.0.2:8080"}'
        values: '_x7 360x70'
    alert_rule_test:
      - alertname: WritesCut
        eval_time: 4m
      - alertname: WritesCut
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: info, namespace: "prod", pod: "zoo-0" }
            exp_annotations:
              summary: ZooKeeper server prod/zoo-0 moved writes that its leader does not have out of its transaction log.
              description: That is normal after the crash of a leader. If a volume was lost or restored too, the directory cut-* may be the only copy of acknowledged writes.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#writescut
      - alertname: WritesCut
        eval_time: 70m

  - name: WritesLost
    interval: 1m
    input_series:
      - series: 'zk_ensemble_writes_lost{namespace="prod", ensemble="zoo"}'
        values: '0 1'
    alert_rule_test:
      - alertname: WritesLost
        eval_time: 0m
      - alertname: WritesLost
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: ZooKeeper ensemble prod/zoo has lost committed writes.
              description: The ensemble serves data that lacks writes which the operator saw committed. kubectl zk status names the lost transactions.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#writeslost

  - name: DigestMismatch
    interval: 1m
    input_series:
      - series: 'member_problem{namespace="prod", ensemble="zoo", member="2", pod="zoo-1", reason="DataInDoubt"}'
        values: '0 1 1 0'
    alert_rule_test:
      - alertname: DigestMismatch
        eval_time: 1m
      - alertname: DigestMismatch
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "zoo", member: "2", pod: "zoo-1" }
            exp_annotations:
              summary: Member zoo-1 of ZooKeeper ensemble prod/zoo has a different checksum of the data (digest) than its leader.
              description: Either the member or the leader has wrong data, and the members cannot tell which. Rolling restarts wait. Do not delete any volume.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#digestmismatch
      - alertname: DigestMismatch
        eval_time: 3m

  - name: EpochFileUnhealthy
    interval: 1m
    input_series:
      - series: 'member_problem{namespace="prod", ensemble="zoo", member="2", pod="zoo-1", reason="EpochFileUnhealthy"}'
        values: '0 1 1 0'
    alert_rule_test:
      - alertname: EpochFileUnhealthy
        eval_time: 1m
      - alertname: EpochFileUnhealthy
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "zoo", member: "2", pod: "zoo-1" }
            exp_annotations:
              summary: Epoch files of member zoo-1 of ZooKeeper ensemble prod/zoo are missing, unreadable or wrong.
              description: The next leader election or a restart of the member normally repairs acceptedEpoch and currentEpoch. On Kubernetes, kubectl zk status names the fault.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#epochfileunhealthy
      - alertname: EpochFileUnhealthy
        eval_time: 3m

  - name: ResyncFailed
    interval: 1m
    input_series:
      - series: 'member_problem{namespace="prod", ensemble="zoo", member="2", pod="zoo-1", reason="ResyncFailed"}'
        values: '0 1 0x5'
      - series: 'member_problem{namespace="prod", ensemble="zoo", member="2", pod="zoo-1", reason="NoLeader"}'
        values: '1x3 0x3'
    alert_rule_test:
      - alertname: ResyncFailed
        eval_time: 1m
      - alertname: ResyncFailed
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "zoo", member: "2", pod: "zoo-1" }
            exp_annotations:
              summary: Member zoo-1 of ZooKeeper ensemble prod/zoo failed to replace its data with the leader's.
              description: The member gets no data from a leader, or its copy has a different checksum. It serves no clients until a copy succeeds.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#resyncfailed
      - alertname: ResyncFailed
        eval_time: 4m

  - name: QuorumLost
    interval: 1m
    input_series:
      - series: 'zk_ensemble_condition{namespace="prod", ensemble="zoo", type="Available"}'
        values: '1x4 0x5'
      - series: 'zk_ensemble_condition{namespace="prod", ensemble="zoo", type="Ready"}'
        values: '0x9'
    alert_rule_test:
      - alertname: QuorumLost
        eval_time: 5m
      - alertname: QuorumLost
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: ZooKeeper ensemble prod/zoo has no quorum and serves no clients.
              description: For one minute, no leader has had a synced majority of the voters. Do not delete any volume.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#quorumlost

  - name: All pods lose their addresses while the operator is down. Another ensemble was deleted before, and a third hibernates
    interval: 1m
    input_series:
      - series: 'leader_election_master_status{name="zk-operator"}'
        values: '1x4 stale'
      - series: 'zk_ensemble_rollout_phase{namespace="prod", ensemble="zoo", phase="Complete"}'
        values: '1x4 stale'
      - series: 'member_serving{namespace="prod", ensemble="zoo"}'
        values: '1x6 stale'
      - series: 'zk_ensemble_rollout_phase{namespace="prod", ensemble="deleted", phase="Complete"}'
        values: '1x2 stale'
      - series: 'member_serving{namespace="prod", ensemble="deleted"}'
        values: '1x2 stale'
      - series: 'zk_ensemble_rollout_phase{namespace="prod", ensemble="asleep", phase="Complete"}'
        values: '0x4 stale'
      - series: 'zk_ensemble_rollout_phase{namespace="prod", ensemble="asleep", phase="Hibernating"}'
        values: '1x4 stale'
      - series: 'member_serving{namespace="prod", ensemble="asleep"}'
        values: '1x5 stale'
    promql_expr_test:
      - expr: count by (ensemble) (ALERTS{alertname="QuorumLost", alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{ensemble="zoo"}', value: 1 }

  - name: NotServing
    interval: 1m
    input_series:
      - series: 'zk_ensemble_condition{namespace="prod", ensemble="new", type="Available"}'
        values: '0x30'
      - series: 'zk_ensemble_rollout_phase{namespace="prod", ensemble="new", phase="Bootstrapping"}'
        values: '1x30'
      - series: 'zk_ensemble_condition{namespace="prod", ensemble="zoo", type="Available"}'
        values: '0x30'
      - series: 'zk_ensemble_synced_voters{namespace="prod", ensemble="zoo"}'
        values: '3x30'
      - series: 'zk_ensemble_voters{namespace="prod", ensemble="zoo"}'
        values: '3x30'
    alert_rule_test:
      - alertname: QuorumLost
        eval_time: 20m
      - alertname: NotServing
        eval_time: 0m
      - alertname: NotServing
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "new" }
            exp_annotations:
              summary: ZooKeeper ensemble prod/new serves no clients.
              description: The ensemble has not started yet, or it has a quorum but no ready pod. kubectl zk status names the cause.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#notserving
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: ZooKeeper ensemble prod/zoo serves no clients.
              description: The ensemble has not started yet, or it has a quorum but no ready pod. kubectl zk status names the cause.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#notserving

  - name: EnsembleUnreachable
    interval: 1m
    input_series:
      - series: 'zk_ensemble_condition{namespace="prod", ensemble="zoo", type="Available"}'
        values: '-1x30'
    alert_rule_test:
      - alertname: QuorumLost
        eval_time: 20m
      - alertname: EnsembleUnreachable
        eval_time: 1m
      - alertname: EnsembleUnreachable
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: The operator cannot reach the members of ZooKeeper ensemble prod/zoo.
              description: Kubernetes reports the pods as ready, so they may serve clients. Rollouts and repairs wait. Check the network policies.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#ensembleunreachable

  - name: VotersNotSpread
    interval: 1m
    input_series:
      - series: 'zk_ensemble_condition{namespace="prod", ensemble="zoo", type="VotersSpread"}'
        values: '0x30'
    alert_rule_test:
      - alertname: QuorumLost
        eval_time: 20m
      - alertname: VotersNotSpread
        eval_time: 14m
      - alertname: VotersNotSpread
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: The loss of one node or zone would end the quorum of ZooKeeper ensemble prod/zoo.
              description: The condition VotersSpread names the node or zone, and the member to move.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#votersnotspread

  - name: PodRefused
    interval: 1m
    input_series:
      - series: 'zk_ensemble_condition{namespace="prod", ensemble="zoo", type="PodsAdmitted"}'
        values: '0x30'
    alert_rule_test:
      - alertname: QuorumLost
        eval_time: 20m
      - alertname: PodRefused
        eval_time: 4m
      - alertname: PodRefused
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: The cluster refuses a pod or a PVC of ZooKeeper ensemble prod/zoo.
              description: The condition PodsAdmitted quotes the refusal of the quota, limit range, Pod Security or webhook.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#podrefused

  - name: EnsembleDegraded
    interval: 1m
    input_series:
      - series: 'zk_ensemble_condition{namespace="prod", ensemble="zoo", type="Degraded"}'
        values: '1x30'
      - series: 'zk_ensemble_condition{namespace="prod", ensemble="well", type="Degraded"}'
        values: '0x30'
    alert_rule_test:
      - alertname: EnsembleDegraded
        eval_time: 14m
      - alertname: EnsembleDegraded
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: ZooKeeper ensemble prod/zoo needs attention.
              description: kubectl zk status names the cause, such as a missing Secret or a corrupt file.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#ensembledegraded

  - name: QuorumAtRisk
    interval: 1m
    input_series:
      - series: 'zk_ensemble_voters{namespace="prod", ensemble="zoo"}'
        values: '3x30'
      - series: 'zk_ensemble_synced_voters{namespace="prod", ensemble="zoo"}'
        values: '3x4 2x3 3x2 2x20'
      - series: 'zk_ensemble_voters{namespace="prod", ensemble="alone"}'
        values: '1x30'
      - series: 'zk_ensemble_synced_voters{namespace="prod", ensemble="alone"}'
        values: '1x30'
      - series: 'zk_ensemble_voters{namespace="prod", ensemble="five"}'
        values: '5x30'
      - series: 'zk_ensemble_synced_voters{namespace="prod", ensemble="five"}'
        values: '4x30'
    alert_rule_test:
      - alertname: QuorumAtRisk
        eval_time: 12m
      - alertname: QuorumAtRisk
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: ZooKeeper ensemble prod/zoo will stop serving if one more voter fails.
              description: Only the smallest possible majority of the voters is in sync. Do not drain or upgrade nodes.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#quorumatrisk

  - name: SplitLeader
    interval: 1m
    input_series:
      - series: 'zk_ensemble_leaders{namespace="prod", ensemble="zoo"}'
        values: '1x4 2 1x4 2x5'
    alert_rule_test:
      - alertname: SplitLeader
        eval_time: 10m
      - alertname: SplitLeader
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: Several members of ZooKeeper ensemble prod/zoo report that they are the leader.
              description: The leader with the lower epoch has lost its quorum and has not stepped down. Check for a network partition.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#splitleader

  - name: MemberUnreachable
    interval: 1m
    input_series:
      - series: 'zk_ensemble_member_up{namespace="prod", ensemble="zoo", member="2"}'
        values: '1x4 0x10'
    alert_rule_test:
      - alertname: MemberUnreachable
        eval_time: 9m
      - alertname: MemberUnreachable
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo", member: "2" }
            exp_annotations:
              summary: Member 2 of ZooKeeper ensemble prod/zoo does not answer.
              description: The member is down or cut off. Rolling restarts and repairs may have to wait for it.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#memberunreachable

  - name: WritesRefused
    interval: 1m
    input_series:
      - series: 'member_problem{namespace="prod", ensemble="zoo", reason="MemoryFull"}'
        values: '0x3 1x3 0x3'
      # A leader with a full disk hands over.
      - series: 'member_problem{namespace="prod", ensemble="zoo", reason="DiskFull"}'
        values: '0 0 1 0x5 1 1'
    alert_rule_test:
      - alertname: WritesRefused
        eval_time: 4m
      - alertname: WritesRefused
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "zoo", resource: "memory" }
            exp_annotations:
              summary: ZooKeeper ensemble prod/zoo refuses writes that add data, because the memory of a member is full.
              description: Reads, deletes and sessions still work. Delete znodes, or give the members more memory.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#writesrefused
      - alertname: WritesRefused
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "zoo", resource: "disk" }
            exp_annotations:
              summary: ZooKeeper ensemble prod/zoo refuses writes that add data, because the disk of a member is full.
              description: Reads, deletes and sessions still work. Delete znodes, or give the members more disk.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#writesrefused

  - name: MemoryWillFill
    interval: 5m
    input_series:
      # It gains 12 % a day: half full after 10 hours, and full after 110.
      - series: 'zk_ensemble_member_memory_data_bytes{namespace="prod", ensemble="zoo", member="1"}'
        values: '1080e6+1e6x200'
      - series: 'zk_ensemble_member_memory_data_max_bytes{namespace="prod", ensemble="zoo", member="1"}'
        values: '2400e6x200'
      - series: 'zk_ensemble_member_memory_data_bytes{namespace="prod", ensemble="steady", member="1"}'
        values: '2000e6x200'
      - series: 'zk_ensemble_member_memory_data_max_bytes{namespace="prod", ensemble="steady", member="1"}'
        values: '2400e6x200'
    alert_rule_test:
      - alertname: MemoryWillFill
        eval_time: 13h
      - alertname: MemoryWillFill
        eval_time: 15h
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: The data of ZooKeeper ensemble prod/zoo will fill its memory within four days.
              description: If the data keeps growing at this rate, the leader will refuse writes that add data.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#memorywillfill

  - name: MemberOutOfMemory
    interval: 1m
    input_series:
      - series: 'zk_ensemble_member_oom_killed_timestamp_seconds{namespace="prod", ensemble="zoo", member="2"}'
        values: '_x5 300x70'
    alert_rule_test:
      - alertname: MemberOutOfMemory
        eval_time: 4m
      - alertname: MemberOutOfMemory
        eval_time: 64m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo", member: "2" }
            exp_annotations:
              summary: Member 2 of ZooKeeper ensemble prod/zoo was killed for lack of memory.
              description: The other members have the same data and the same limit. Raise the memory in spec.resources.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#memberoutofmemory
      - alertname: MemberOutOfMemory
        eval_time: 65m

  - name: DiskPressure
    interval: 1m
    input_series:
      - series: 'zk_ensemble_condition{namespace="prod", ensemble="zoo", type="StorageHealthy"}'
        values: '1 -1x3 0x5'
    alert_rule_test:
      - alertname: DiskPressure
        eval_time: 5m
      - alertname: DiskPressure
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: A volume of ZooKeeper ensemble prod/zoo is nearly full or does not grow.
              description: On Kubernetes, kubectl zk status names the member and the cause. If the disk of the leader fills up, the leader refuses writes that add data.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#diskpressure

  - name: DiskWillFill
    interval: 1m
    input_series:
      - series: 'zk_ensemble_member_disk_free_bytes{namespace="prod", ensemble="zoo", member="2"}'
        values: '60e9-60e6x500'
      - series: 'zk_ensemble_member_disk_total_bytes{namespace="prod", ensemble="zoo", member="2"}'
        values: '100e9x500'
      - series: 'zk_ensemble_member_disk_free_bytes{namespace="prod", ensemble="zoo", member="1"}'
        values: '60e9-6e6x500'
      # Full in three days.
      - series: 'zk_ensemble_member_disk_free_bytes{namespace="prod", ensemble="zoo", member="3"}'
        values: '52e9-12e6x500'
      - series: 'zk_ensemble_member_disk_total_bytes{namespace="prod", ensemble="zoo", member="3"}'
        values: '100e9x500'
      - series: 'zk_ensemble_member_disk_total_bytes{namespace="prod", ensemble="zoo", member="1"}'
        values: '100e9x500'
    alert_rule_test:
      - alertname: DiskWillFill
        eval_time: 2h
      - alertname: DiskWillFill
        eval_time: 4h
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo", member: "2" }
            exp_annotations:
              summary: The disk of member 2 of ZooKeeper ensemble prod/zoo will be full within four days.
              description: If the disk keeps filling at this rate, the member will have no free space for new data.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#diskwillfill
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo", member: "3" }
            exp_annotations:
              summary: The disk of member 3 of ZooKeeper ensemble prod/zoo will be full within four days.
              description: If the disk keeps filling at this rate, the member will have no free space for new data.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#diskwillfill

  - name: SlowWrites
    interval: 1m
    input_series:
      # A burst of three minutes, and then a lasting cause.
      - series: 'member_problem{namespace="prod", ensemble="zoo", member="2", reason="WritesSlow"}'
        values: '0 1 1 1 0 0 1x5 0'
      # This member has stopped while it was slow.
      - series: 'member_problem{namespace="prod", ensemble="other", member="1", reason="WritesSlow"}'
        values: '1 1 stale'
      - series: 'zk_ensemble_member_up{namespace="prod", ensemble="other", member="1"}'
        values: '1 1 0x12'
    alert_rule_test:
      - alertname: SlowWrites
        eval_time: 9m
      - alertname: SlowWrites
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: Writes to ZooKeeper ensemble prod/zoo have been slow for five minutes.
              description: At one member or more, half of the writes take 250 ms or longer. The command top names the cause.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#slowwrites
      - alertname: SlowWrites
        eval_time: 12m

  - name: HighFsyncTime
    interval: 1m
    input_series:
      - series: 'fsynctime_sum{namespace="prod", pod="zoo-0", instance="10.0.0.7:8080"}'
        values: '0+100x10 1000+6000x30'
      - series: 'fsynctime_count{namespace="prod", pod="zoo-0", instance="10.0.0.7:8080"}'
        values: '0+40x40'
    alert_rule_test:
      - alertname: HighFsyncTime
        eval_time: 10m
      - alertname: HighFsyncTime
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", pod: "zoo-0", instance: "10.0.0.7:8080" }
            exp_annotations:
              summary: ZooKeeper server prod/zoo-0 waits 150 ms for each fsync.
              description: Each write waits for the disks of a majority. If the disk is slower still, the member may fall out of sync.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#highfsynctime

  - name: OutstandingRequests
    interval: 1m
    input_series:
      - series: 'outstanding_requests{namespace="prod", pod="zoo-0", instance="10.0.0.7:8080"}'
        values: '900x3 0 250x20'
    alert_rule_test:
      - alertname: OutstandingRequests
        eval_time: 14m
      - alertname: OutstandingRequests
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", pod: "zoo-0", instance: "10.0.0.7:8080" }
            exp_annotations:
              summary: ZooKeeper server prod/zoo-0 has 250 unanswered requests.
              description: For 10 minutes, it has had more than 100. Requests may arrive faster than the server can answer them.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#outstandingrequests

  - name: SequenceRunsOut
    interval: 1m
    input_series:
      - series: 'sequence_counter_max{namespace="prod", pod="zoo-0"}'
        values: '0x4 1073741824x5'
    alert_rule_test:
      - alertname: SequenceRunsOut
        eval_time: 4m
      - alertname: SequenceRunsOut
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", pod: "zoo-0" }
            exp_annotations:
              summary: A parent znode on ZooKeeper server prod/zoo-0 is running out of sequential names.
              description: It has used 50% of them. At the end, creates fail, and a lock can have several holders.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#sequencerunsout

  - name: CertificateExpires
    interval: 1m
    input_series:
      # The test begins at second 0: 14 days and 5 minutes are left, 10 minutes, and 60 days.
      - series: 'tls_certificate_expiry_timestamp_seconds{namespace="prod", pod="zoo-0", instance="10.0.0.7:8080", port="client"}'
        values: '1209900x20'
      - series: 'tls_certificate_expiry_timestamp_seconds{namespace="prod", pod="zoo-1", instance="10.0.0.8:8080", port="quorum"}'
        values: '_x6 600x20'
      - series: 'tls_certificate_expiry_timestamp_seconds{namespace="prod", pod="zoo-2", instance="10.0.0.9:8080", port="client"}'
        values: '5184000x20'
    alert_rule_test:
      - alertname: CertificateExpires
        eval_time: 10m
      - alertname: CertificateExpires
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", pod: "zoo-0", instance: "10.0.0.7:8080", port: "client" }
            exp_annotations:
              summary: A certificate of ZooKeeper server prod/zoo-0 expires within 14 days.
              description: "It expires in 13d 23h 53m 0s. The server presents it for client connections, which fail with an expired certificate."
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#certificateexpires
          - exp_labels: { severity: warning, namespace: "prod", pod: "zoo-1", instance: "10.0.0.8:8080", port: "quorum" }
            exp_annotations:
              summary: A certificate of ZooKeeper server prod/zoo-1 expires within 14 days.
              description: "It has expired. The server presents it for quorum connections, which fail with an expired certificate."
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#certificateexpires

  - name: RolloutStalled
    interval: 1m
    input_series:
      - series: 'zk_ensemble_rollout_phase{namespace="prod", ensemble="zoo", phase="Stalled"}'
        values: '0x4 1x10'
      - series: 'zk_ensemble_rollout_phase{namespace="prod", ensemble="zoo", phase="Progressing"}'
        values: '1x4 0x10'
    alert_rule_test:
      - alertname: RolloutStalled
        eval_time: 9m
      - alertname: RolloutStalled
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: The rollout of ZooKeeper ensemble prod/zoo has stalled.
              description: A new pod failed or was refused, or the rollout has made no progress for progressDeadlineSeconds. The condition Progressing names the cause.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#rolloutstalled

  - name: DrainOverran
    interval: 1m
    input_series:
      - series: 'zk_ensemble_drain_overruns_total{namespace="prod", ensemble="zoo"}'
        values: '0x9 1x30'
    alert_rule_test:
      - alertname: DrainOverran
        eval_time: 9m
      - alertname: DrainOverran
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: A member of ZooKeeper ensemble prod/zoo was killed because it did not stop in time.
              description: No acknowledged write is lost. The connections of its clients broke, and its next start takes longer.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#drainoverran

  - name: PassesFail
    interval: 1m
    input_series:
      - series: 'controller_runtime_reconcile_errors_total{controller="zkensemble", pod="a"}'
        values: '0x4 1+1x20'
    alert_rule_test:
      - alertname: PassesFail
        eval_time: 8m
      - alertname: PassesFail
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: zk-operator repeatedly fails to reconcile an ensemble.
              description: At least 10 reconciliations failed within 15 minutes. The log of the operator names the ensemble and the error. The members continue to serve.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#passesfail

  - name: PassesStuck
    interval: 1m
    input_series:
      - series: 'workqueue_depth{name="zkensemble", pod="a"}'
        values: '0x9 2x20'
      - series: 'controller_runtime_reconcile_total{controller="zkensemble", result="requeue_after", pod="a"}'
        values: '0+6x9 54x20'
      - series: 'controller_runtime_reconcile_total{controller="zkensemble", result="error", pod="a"}'
        values: '1x30'
    alert_rule_test:
      - alertname: PassesStuck
        eval_time: 13m
      - alertname: PassesStuck
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: zk-operator has reconciled no ensemble for 5 minutes.
              description: "2 ensemble(s) wait for the operator. The members continue to serve."
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#passesstuck

  - name: WatchNotCurrent
    interval: 1m
    input_series:
      - series: 'zk_operator_watch_current{resource="pods", pod="a"}'
        values: '1x4 0x2 1 0x10'
      - series: 'zk_operator_watch_current{resource="services", pod="a"}'
        values: '1x30'
    alert_rule_test:
      - alertname: WatchNotCurrent
        eval_time: 12m
      - alertname: WatchNotCurrent
        eval_time: 14m
        exp_alerts:
          - exp_labels: { severity: warning, resource: "pods" }
            exp_annotations:
              summary: zk-operator cannot watch pods.
              description: The API server refuses the watch or does not answer. The operator sees changes of these objects late.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#watchnotcurrent

  - name: OperatorDown
    interval: 1m
    input_series:
      - series: 'leader_election_master_status{name="zk-operator", pod="a"}'
        values: '1x4 0x10'
      - series: 'leader_election_master_status{name="zk-operator", pod="b"}'
        values: '0x6 1x2 0x10'
    alert_rule_test:
      - alertname: OperatorDown
        eval_time: 14m
      - alertname: OperatorDown
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: No zk-operator is active.
              description: No replica of the operator holds its Kubernetes Lease, or Prometheus cannot scrape it. Ensembles keep serving, but only alerts that use the members' own metrics can begin to fire.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#operatordown

  - name: BackupFailing
    interval: 1m
    input_series:
      - series: 'zk_ensemble_condition{namespace="prod", ensemble="zoo", type="BackupHealthy"}'
        values: '1x4 0x20'
    alert_rule_test:
      - alertname: BackupFailing
        eval_time: 19m
      - alertname: BackupFailing
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: The backups of ZooKeeper ensemble prod/zoo are failing.
              description: The backups may lack the latest writes. kubectl zk status names the cause.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#backupfailing

  - name: BackupOld
    interval: 1m
    input_series:
      - series: 'zk_ensemble_backup_last_archived_timestamp_seconds{namespace="prod", ensemble="zoo"}'
        values: '60x30'
    alert_rule_test:
      - alertname: BackupOld
        eval_time: 16m
      - alertname: BackupOld
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: The newest backup of ZooKeeper ensemble prod/zoo is old.
              description: A restore would lack the latest writes, or a scheduled snapshot is overdue.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#backupold

  - name: BackupUnverified
    interval: 1m
    input_series:
      - series: 'zk_ensemble_backup_last_verified_timestamp_seconds{namespace="prod", ensemble="zoo"}'
        values: '0x220'
    alert_rule_test:
      - alertname: BackupUnverified
        eval_time: 210m
      - alertname: BackupUnverified
        eval_time: 211m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: No backup of ZooKeeper ensemble prod/zoo was verified in three hours.
              description: A restore may fail. The log of the backup agent says why the verification failed.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#backupunverified

  - name: BackupHasGap
    interval: 1m
    input_series:
      - series: 'zk_ensemble_backup_gap_timestamp_seconds{namespace="prod", ensemble="zoo"}'
        values: '0x4 300x70'
    alert_rule_test:
      - alertname: BackupHasGap
        eval_time: 65m
      - alertname: BackupHasGap
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: The backups of ZooKeeper ensemble prod/zoo have a gap.
              description: A range of time cannot be restored. The field status.backup.gap of the ZkEnsemble names the cause.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#backuphasgap

  - name: BackupDamaged
    interval: 1m
    input_series:
      - series: 'zk_ensemble_backup_damaged{namespace="prod", ensemble="zoo"}'
        values: '0x4 1x70'
    alert_rule_test:
      - alertname: BackupDamaged
        eval_time: 9m
      - alertname: BackupDamaged
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: A backup of ZooKeeper ensemble prod/zoo is corrupt or was deleted.
              description: That backup cannot be restored. The field status.backup.damage of the ZkEnsemble names the objects.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#backupdamaged

  - name: BackupRetentionFailing
    interval: 1m
    input_series:
      - series: 'zk_ensemble_backup_retention_failing{namespace="prod", ensemble="zoo"}'
        values: '0x4 1x70'
    alert_rule_test:
      - alertname: BackupRetentionFailing
        eval_time: 64m
      - alertname: BackupRetentionFailing
        eval_time: 65m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: The expired backups of ZooKeeper ensemble prod/zoo cannot be deleted.
              description: The backup destination may fill up. The field status.backup.retentionError of the ZkEnsemble names the cause.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#backupretentionfailing

  - name: BackupClockWrong
    interval: 1m
    input_series:
      - series: 'zk_ensemble_backup_clock_wrong{namespace="prod", ensemble="zoo"}'
        values: '0x4 1x70'
    alert_rule_test:
      - alertname: BackupClockWrong
        eval_time: 14m
      - alertname: BackupClockWrong
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: The backup agent and the leader of ZooKeeper ensemble prod/zoo disagree about the time.
              description: Their clocks differ by more than 5 s. If the leader's clock is wrong, a restore by time gives the data of the wrong time.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#backupclockwrong

  - name: DataUnusable
    interval: 1m
    input_series:
      - series: 'member_problem{namespace="prod", ensemble="zoo", member="2", pod="zoo-1", reason="DataUnusable"}'
        values: '0 1 1 0'
    alert_rule_test:
      - alertname: DataUnusable
        eval_time: 1m
      - alertname: DataUnusable
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "zoo", member: "2", pod: "zoo-1" }
            exp_annotations:
              summary: Member zoo-1 of ZooKeeper ensemble prod/zoo has corrupt or missing files, and its repair has not begun.
              description: The member cannot load its data, and must copy the leader's (a resync). On Kubernetes, kubectl zk status names the fault, and says what the resync waits for.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#dataunusable
      - alertname: DataUnusable
        eval_time: 3m

  - name: HistoryKept goes on while its member is down, and ends with the ensemble
    interval: 1m
    input_series:
      - series: 'zk_ensemble_member_problem{namespace="prod", ensemble="zoo", member="2", pod="zoo-1", reason="HistoryKept"}'
        values: '1x2 stale'
      - series: 'zk_ensemble_member_up{namespace="prod", ensemble="zoo", member="2", pod="zoo-1"}'
        values: '1x2 0x7 stale'
      - series: 'leader_election_master_status{name="zk-operator"}'
        values: '1x12'
    alert_rule_test:
      - alertname: HistoryKept
        eval_time: 0m
      - alertname: HistoryKept
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "zoo", member: "2", pod: "zoo-1" }
            exp_annotations:
              summary: Member zoo-1 of ZooKeeper ensemble prod/zoo keeps data that its leader never had.
              description: Acknowledged writes may be lost. The directories kept-* on its volume may be their only copy.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#historykept
      - alertname: HistoryKept
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "zoo", member: "2", pod: "zoo-1" }
            exp_annotations:
              summary: Member zoo-1 of ZooKeeper ensemble prod/zoo keeps data that its leader never had.
              description: Acknowledged writes may be lost. The directories kept-* on its volume may be their only copy.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#historykept
      - alertname: HistoryKept
        eval_time: 11m

  - name: DigestMismatch under a Java leader
    interval: 1m
    input_series:
      - series: 'zk_ensemble_member_digest_mismatches{namespace="prod", ensemble="zoo", member="2", pod="zoo-1"}'
        values: '3x9'
      - series: 'zk_ensemble_problem{namespace="prod", ensemble="zoo", reason="MismatchSeen"}'
        values: '_x3 1x5'
    alert_rule_test:
      - alertname: DigestMismatch
        eval_time: 3m
      - alertname: DigestMismatch
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "zoo", member: "2", pod: "zoo-1" }
            exp_annotations:
              summary: Member zoo-1 of ZooKeeper ensemble prod/zoo has a different checksum of the data (digest) than its leader.
              description: Either the member or the leader has wrong data, and the members cannot tell which. Rolling restarts wait. Do not delete any volume.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#digestmismatch

  - name: MemoryDamaged
    interval: 1m
    input_series:
      - series: 'last_memory_damage_timestamp_seconds{namespace="prod", ensemble="zoo", member="2", pod="zoo-1"}'
        values: '0 0 120 stale'
    alert_rule_test:
      - alertname: MemoryDamaged
        eval_time: 1m
      - alertname: MemoryDamaged
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, namespace: "prod", ensemble: "zoo", member: "2", pod: "zoo-1" }
            exp_annotations:
              summary: Member zoo-1 of ZooKeeper ensemble prod/zoo found corrupt data in its memory in the last hour.
              description: It has restarted, and has read the right data from its files. If that repeats, test the memory of the machine.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#memorydamaged

  - name: ClaimDeleted
    interval: 1m
    input_series:
      - series: 'zk_ensemble_problem{namespace="prod", ensemble="zoo", reason="ClaimDeleted"}'
        values: '1x12'
    alert_rule_test:
      - alertname: ClaimDeleted
        eval_time: 1m
      - alertname: ClaimDeleted
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: PVCs of ZooKeeper ensemble prod/zoo were deleted, and the operator has not yet moved the data to new ones.
              description: Each of these members loses its data when its pod ends. Do not delete a pod or drain a node.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#claimdeleted

  - name: An alert outlasts its operator, and ends if the next one finds no ensemble
    interval: 1m
    input_series:
      - series: 'zk_ensemble_writes_lost{namespace="prod", ensemble="zoo"}'
        values: '1 1 stale'
      - series: 'zk_ensemble_rollout_phase{namespace="prod", ensemble="zoo", phase="Complete"}'
        values: '1 1 stale'
      - series: 'leader_election_master_status{name="zk-operator"}'
        values: '1 1 stale _x7 1x5'
    alert_rule_test:
      - alertname: WritesLost
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: ZooKeeper ensemble prod/zoo has lost committed writes.
              description: The ensemble serves data that lacks writes which the operator saw committed. kubectl zk status names the lost transactions.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#writeslost
      - alertname: WritesLost
        eval_time: 12m

  - name: A long restore pages only for an error
    interval: 1m
    input_series:
      - series: 'zk_ensemble_condition{namespace="prod", ensemble="zoo", type="Available"}'
        values: '0x12'
      - series: 'zk_ensemble_rollout_phase{namespace="prod", ensemble="zoo", phase="Bootstrapping"}'
        values: '1x12'
      - series: 'zk_ensemble_restoring{namespace="prod", ensemble="zoo"}'
        values: '1x9 0x3'
    alert_rule_test:
      - alertname: NotServing
        eval_time: 10m
      - alertname: NotServing
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: ZooKeeper ensemble prod/zoo serves no clients.
              description: The ensemble has not started yet, or it has a quorum but no ready pod. kubectl zk status names the cause.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#notserving

  - name: A Java member may serve while it is up
    interval: 1m
    input_series:
      - series: 'member_serving{namespace="prod", ensemble="zoo", instance="ours"}'
        values: '0x9'
      - series: 'up{namespace="prod", ensemble="zoo", instance="ours"}'
        values: '1x9'
      - series: 'up{namespace="prod", ensemble="zoo", instance="java"}'
        values: '1x4 0x5'
    alert_rule_test:
      - alertname: QuorumLost
        eval_time: 5m
      - alertname: QuorumLost
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: ZooKeeper ensemble prod/zoo has no quorum and serves no clients.
              description: For one minute, no leader has had a synced majority of the voters. Do not delete any volume.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#quorumlost

  - name: A Java member without a leader does not serve
    interval: 1m
    input_series:
      - series: 'member_serving{namespace="prod", ensemble="zoo", instance="ours"}'
        values: '0x9'
      - series: 'up{namespace="prod", ensemble="zoo", instance="ours"}'
        values: '1x9'
      - series: 'up{namespace="prod", ensemble="zoo", instance="java"}'
        values: '1x9'
      - series: 'znode_count{namespace="prod", ensemble="zoo", instance="java"}'
        values: '9x4 stale'
    alert_rule_test:
      - alertname: QuorumLost
        eval_time: 5m
      - alertname: QuorumLost
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: ZooKeeper ensemble prod/zoo has no quorum and serves no clients.
              description: For one minute, no leader has had a synced majority of the voters. Do not delete any volume.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#quorumlost

  - name: A Java member does not serve beside two members that are down
    interval: 1m
    input_series:
      - series: 'member_serving{namespace="prod", ensemble="zoo", instance="ours"}'
        values: '0x9'
      - series: 'up{namespace="prod", ensemble="zoo", instance="ours"}'
        values: '0x9'
      - series: 'up{namespace="prod", ensemble="zoo", instance="java"}'
        values: '1x9'
      - series: 'up{namespace="prod", ensemble="zoo", instance="third"}'
        values: '1x4 0x5'
    alert_rule_test:
      - alertname: QuorumLost
        eval_time: 5m
      - alertname: QuorumLost
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: "prod", ensemble: "zoo" }
            exp_annotations:
              summary: ZooKeeper ensemble prod/zoo has no quorum and serves no clients.
              description: For one minute, no leader has had a synced majority of the voters. Do not delete any volume.
              runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#quorumlost
