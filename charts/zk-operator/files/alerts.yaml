# The alerts of ZkEnsemble, as a Prometheus rule file. docs/runbook.md explains each alert.
# Give the targets of each ensemble their own value of the label `ensemble`. The PodMonitors of chart and operator do that.
# The order matters: a rule sees the results of those before it, so one cause pages once.
groups:
  - name: zkensemble
    # With Prometheus' default of a minute, a page can take more than two.
    interval: 15s
    rules:
      # An operator that has had time to look at all ensembles. If it does not report an ensemble, that ensemble is deleted.
      - record: zkensemble:operator_settled
        expr: max(leader_election_master_status{name="zk-operator"} == 1 and leader_election_master_status offset 2m == 1)

      # The firing alerts of ensembles whose operator has gone. They go on, for at most a day after its last report.
      - record: zkensemble:held
        expr: |
          max by (alertname, namespace, ensemble, member, pod, resource) (ALERTS{alertstate="firing", ensemble!=""})
          and on (namespace, ensemble) last_over_time(zk_ensemble_rollout_phase{phase="Complete"}[1d])
          unless on (namespace, ensemble) zk_ensemble_rollout_phase
          unless on () zkensemble:operator_settled

      # What a member reports, or else the operator about it. The problems of its volume go on while the member is down.
      - record: zkensemble:member_problem
        expr: |
          max by (namespace, ensemble, member, pod, reason) (member_problem == 1 or zk_ensemble_member_problem)
          or (
            zkensemble:member_problem{reason!~"DiskFull|MemoryFull|WritesSlow"}
            unless on (namespace, ensemble, member) (member_problem or zk_ensemble_member_up == 1)
            and on (namespace, ensemble, member) (
              zk_ensemble_member_up
              or last_over_time(member_problem{reason="NoLeader", namespace=""}[1d])
              or (last_over_time(member_problem{reason="NoLeader"}[1d]) or last_over_time(zk_ensemble_member_up[1d]))
                unless on () zkensemble:operator_settled
            )
          )

      # 0 if no member serves writes. A target that is down does not serve, unless the operator knows better.
      # A Java member may serve while most targets are up. Without a leader, it removes znode_count.
      # If the last target goes while no operator is active, the pods may have no address. That pages, unless another alert does.
      - record: zkensemble:serving
        expr: |
          max by (namespace, ensemble) (
            (member_serving unless on (job, instance) member_problem{reason="NoLeader"} == 1)
            or 0 * member_serving
            or ((up == 0) + 1 and on (namespace, ensemble) zk_ensemble_condition{type="Available"})
            or (
              0 * up and on (job, instance) (last_over_time(znode_count[1d]) unless znode_count)
              or up * on (job, namespace, ensemble) group_left () (avg by (job, namespace, ensemble) (up) > bool 0.5)
            ) and on (job, namespace, ensemble) last_over_time(member_serving[1d])
          )
          or 0 * zkensemble:serving
            and on (namespace, ensemble) last_over_time(zk_ensemble_rollout_phase{phase="Complete"}[1d])
            unless on (namespace, ensemble) last_over_time(zk_ensemble_rollout_phase{phase="Hibernating"}[10m]) == 1
            unless on () leader_election_master_status{name="zk-operator"} == 1
            unless on (namespace, ensemble) ALERTS{severity="critical", alertname!="QuorumLost", alertstate="firing"}

      - alert: QuorumLost
        expr: |
          (
            zkensemble:serving == 0
            or min by (namespace, ensemble) (zk_ensemble_condition{type="Available"}) == 0
              unless max by (namespace, ensemble) (zk_ensemble_leaders) > 1
              unless max by (namespace, ensemble) (zk_ensemble_synced_voters) > max by (namespace, ensemble) (zk_ensemble_voters) / 2
          )
          unless on (namespace, ensemble) zk_ensemble_rollout_phase{phase=~"Bootstrapping|Hibernating"} == 1
          or ignoring (alertname) (zkensemble:held{alertname="QuorumLost"} unless on (namespace, ensemble) zkensemble:serving)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: ZooKeeper ensemble {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.ensemble }} has no quorum and serves no clients.
          description: For one minute, no leader has had a synced majority of the voters. Do not delete any volume.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#quorumlost

      - alert: WritesRefused
        expr: |
          max by (namespace, ensemble, resource) (
            label_replace(zkensemble:member_problem{reason="DiskFull"}, "resource", "disk", "", "")
            or label_replace(zkensemble:member_problem{reason="MemoryFull"}, "resource", "memory", "", "")
          )
          or ignoring (alertname) (zkensemble:held{alertname="WritesRefused"} unless on (namespace, ensemble) member_problem)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: ZooKeeper ensemble {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.ensemble }} refuses writes that add data, because the {{ $labels.resource }} of a member is full.
          description: Reads, deletes and sessions still work. Delete znodes, or give the members more {{ $labels.resource }}.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#writesrefused

      - alert: MembersDivergent
        expr: |
          max by (namespace, ensemble, member, pod) (zkensemble:member_problem{reason="MembersDivergent"})
          unless on (namespace, ensemble) ALERTS{alertname="QuorumLost", alertstate="firing"}
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Member {{ or $labels.pod $labels.member }} of ZooKeeper ensemble {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.ensemble }} has wrong data, and its repair has not begun.
          description: The member must copy the leader's data (a resync). On Kubernetes, kubectl zk status says what the resync waits for.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#membersdivergent

      - alert: DataUnusable
        expr: |
          max by (namespace, ensemble, member, pod) (zkensemble:member_problem{reason="DataUnusable"})
          unless on (namespace, ensemble) ALERTS{alertname="QuorumLost", alertstate="firing"}
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Member {{ or $labels.pod $labels.member }} of ZooKeeper ensemble {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.ensemble }} has corrupt or missing files, and its repair has not begun.
          description: The member cannot load its data, and must copy the leader's (a resync). On Kubernetes, kubectl zk status names the fault, and says what the resync waits for.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#dataunusable

      - alert: DigestMismatch
        # A member under a Java leader has no doubt, but only a count that lasts until its restart.
        expr: |
          (
            max by (namespace, ensemble, member, pod) (zkensemble:member_problem{reason="DataInDoubt"})
            or max by (namespace, ensemble, member, pod) (zk_ensemble_member_digest_mismatches) > 0
              and on (namespace, ensemble) zk_ensemble_problem{reason=~"MismatchSeen|NoMajority"}
          )
          unless on (namespace, ensemble) ALERTS{alertname="QuorumLost", alertstate="firing"}
          or ignoring (alertname) (zkensemble:held{alertname="DigestMismatch"} unless on (namespace, ensemble, member) member_problem)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Member {{ or $labels.pod $labels.member }} of ZooKeeper ensemble {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.ensemble }} has a different checksum of the data (digest) than its leader.
          description: Either the member or the leader has wrong data, and the members cannot tell which. Rolling restarts wait. Do not delete any volume.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#digestmismatch

      - alert: EpochFileUnhealthy
        expr: |
          max by (namespace, ensemble, member, pod) (zkensemble:member_problem{reason="EpochFileUnhealthy"})
          unless on (namespace, ensemble) ALERTS{alertname="QuorumLost", alertstate="firing"}
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Epoch files of member {{ or $labels.pod $labels.member }} of ZooKeeper ensemble {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.ensemble }} are missing, unreadable or wrong.
          description: The next leader election or a restart of the member normally repairs acceptedEpoch and currentEpoch. On Kubernetes, kubectl zk status names the fault.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#epochfileunhealthy

      # Each new attempt clears the failure.
      - alert: ResyncFailed
        expr: |
          max by (namespace, ensemble, member, pod) (max_over_time(zkensemble:member_problem{reason="ResyncFailed"}[15m]))
          and max by (namespace, ensemble, member, pod) (zkensemble:member_problem{reason="NoLeader"})
          unless on (namespace, ensemble) ALERTS{alertname="QuorumLost", alertstate="firing"}
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Member {{ or $labels.pod $labels.member }} of ZooKeeper ensemble {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.ensemble }} failed to replace its data with the leader's.
          description: The member gets no data from a leader, or its copy has a different checksum. It serves no clients until a copy succeeds.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#resyncfailed

      - alert: HistoryKept
        expr: |
          max by (namespace, ensemble, member, pod) (zkensemble:member_problem{reason="HistoryKept"})
          unless on (namespace, ensemble) ALERTS{alertname=~"QuorumLost|WritesLost", alertstate="firing"}
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Member {{ or $labels.pod $labels.member }} of ZooKeeper ensemble {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.ensemble }} keeps data that its leader never had.
          description: Acknowledged writes may be lost. The directories kept-* on its volume may be their only copy.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#historykept

      - alert: MemberDiverged
        # A repair can be over before the next scrape.
        expr: |
          time() - max by (namespace, ensemble, member, pod) (
            max_over_time(last_diverged_timestamp_seconds[1h]) > 0
            or max_over_time(zk_ensemble_member_diverged_timestamp_seconds[1h])
          ) < 3600
        labels:
          severity: warning
        annotations:
          summary: Member {{ or $labels.pod $labels.member }} of ZooKeeper ensemble {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.ensemble }} had wrong data in the last hour.
          description: After the repair, its previous files are in a directory quarantine-* on its volume. Find out why they were wrong.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#memberdiverged

      - alert: FilesDamaged
        # A start counts damage before the first scrape of its pod.
        expr: increase(scrub_faults[1h]) > 0 or (max_over_time(scrub_faults[1h]) > 0 unless scrub_faults offset 1h)
        labels:
          severity: warning
        annotations:
          summary: ZooKeeper server {{ with $labels.pod }}{{ $labels.namespace }}/{{ . }}{{ else }}{{ $labels.instance }}{{ end }} found a corrupt file in the last hour.
          description: The server repairs its files from memory or from other members. Its disk may be failing.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#filesdamaged

      - alert: MemoryDamaged
        expr: time() - max by (namespace, ensemble, member, pod) (max_over_time(last_memory_damage_timestamp_seconds[1h]) > 0) < 3600
        labels:
          severity: warning
        annotations:
          summary: Member {{ or $labels.pod $labels.member }} of ZooKeeper ensemble {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.ensemble }} found corrupt data in its memory in the last hour.
          description: It has restarted, and has read the right data from its files. If that repeats, test the memory of the machine.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#memorydamaged

      - alert: WritesCut
        # A pod has another `instance` after each restart. A server outside of Kubernetes has only that label.
        expr: |
          time() - (
            max by (namespace, ensemble, pod) (max_over_time(last_cut_timestamp_seconds{pod!=""}[1h]) > 0)
            or max_over_time(last_cut_timestamp_seconds{pod=""}[1h]) > 0
          ) < 3600
        labels:
          severity: info
        annotations:
          summary: ZooKeeper server {{ with $labels.pod }}{{ $labels.namespace }}/{{ . }}{{ else }}{{ $labels.instance }}{{ end }} moved writes that its leader does not have out of its transaction log.
          description: That is normal after the crash of a leader. If a volume was lost or restored too, the directory cut-* may be the only copy of acknowledged writes.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#writescut

      - alert: DiskPressure
        expr: |
          (
            max by (namespace, ensemble) (zkensemble:member_problem{reason="DiskPressure"})
            or min by (namespace, ensemble) (zk_ensemble_condition{type="StorageHealthy"}) == 0
              unless on (namespace, ensemble) zk_ensemble_rollout_phase{phase="Bootstrapping"} == 1
          )
          unless on (namespace, ensemble) ALERTS{alertname="WritesRefused", resource="disk"}
          or ignoring (alertname) (zkensemble:held{alertname="DiskPressure"} unless on (namespace, ensemble) last_over_time(zkensemble:member_problem{reason="DiskPressure"}[5m]))
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A volume of ZooKeeper ensemble {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.ensemble }} is nearly full or does not grow.
          description: On Kubernetes, kubectl zk status names the member and the cause. If the disk of the leader fills up, the leader refuses writes that add data.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#diskpressure

      # A member reports this after a minute of slow writes, so the alert fires after five.
      - alert: SlowWrites
        expr: max by (namespace, ensemble) (zkensemble:member_problem{reason="WritesSlow"})
        for: 4m
        labels:
          severity: warning
        annotations:
          summary: Writes to ZooKeeper ensemble {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.ensemble }} have been slow for five minutes.
          description: At one member or more, half of the writes take 250 ms or longer. The command top names the cause.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#slowwrites

      - alert: HighFsyncTime
        expr: rate(fsynctime_sum[5m]) / rate(fsynctime_count[5m]) > 100
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: ZooKeeper server {{ with $labels.pod }}{{ $labels.namespace }}/{{ . }}{{ else }}{{ $labels.instance }}{{ end }} waits {{ $value | printf "%.0f" }} ms for each fsync.
          description: Each write waits for the disks of a majority. If the disk is slower still, the member may fall out of sync.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#highfsynctime

      - alert: OutstandingRequests
        expr: min_over_time(outstanding_requests[5m]) > 100
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: ZooKeeper server {{ with $labels.pod }}{{ $labels.namespace }}/{{ . }}{{ else }}{{ $labels.instance }}{{ end }} has {{ $value }} unanswered requests.
          description: For 10 minutes, it has had more than 100. Requests may arrive faster than the server can answer them.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#outstandingrequests

      - alert: SequenceRunsOut
        # The series is 0 until a counter has used half of its range.
        expr: (sequence_counter_max or last_over_time(sequence_counter_max[1d]) and on (job, instance) up == 0) / 2147483647 > 0
        labels:
          severity: warning
        annotations:
          summary: A parent znode on ZooKeeper server {{ with $labels.pod }}{{ $labels.namespace }}/{{ . }}{{ else }}{{ $labels.instance }}{{ end }} is running out of sequential names.
          description: It has used {{ $value | humanizePercentage }} of them. At the end, creates fail, and a lock can have several holders.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#sequencerunsout

      - alert: CertificateExpires
        expr: |
          (tls_certificate_expiry_timestamp_seconds or last_over_time(tls_certificate_expiry_timestamp_seconds[1d]) and on (job, instance) up == 0)
          - time() < 14 * 24 * 3600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A certificate of ZooKeeper server {{ with $labels.pod }}{{ $labels.namespace }}/{{ . }}{{ else }}{{ $labels.instance }}{{ end }} expires within 14 days.
          description: "{{ if gt $value 0.0 }}It expires in {{ $value | humanizeDuration }}{{ else }}It has expired{{ end }}. The server presents it for {{ $labels.port }} connections, which fail with an expired certificate."
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#certificateexpires

      # On hosts, no operator watches the members, and the targets have no label `namespace`.
      - alert: MemberUnreachable
        expr: |
          max by (namespace, ensemble, member, pod) (zk_ensemble_member_up) == 0
          unless on (namespace, ensemble) zk_ensemble_rollout_phase{phase="Bootstrapping"} == 1
          or ignoring (alertname) zkensemble:held{alertname="MemberUnreachable"}
          or max by (ensemble, instance) (up{namespace=""} == 0 and on (job, ensemble) member_serving == 1)
            unless on (namespace, ensemble) zkensemble:serving == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Member {{ or $labels.pod $labels.member $labels.instance }} of ZooKeeper ensemble {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.ensemble }} does not answer.
          description: The member is down or cut off. Rolling restarts and repairs may have to wait for it.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#memberunreachable

      # --- These need the operator. The packages for hosts leave them out. ---
      - alert: WritesLost
        expr: |
          max by (namespace, ensemble) (zk_ensemble_writes_lost) > 0
          or ignoring (alertname) zkensemble:held{alertname="WritesLost"}
        labels:
          severity: critical
        annotations:
          summary: ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} has lost committed writes.
          description: The ensemble serves data that lacks writes which the operator saw committed. kubectl zk status names the lost transactions.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#writeslost

      - alert: ClaimDeleted
        expr: |
          max by (namespace, ensemble) (zk_ensemble_problem{reason="ClaimDeleted"})
          and on (namespace, ensemble) (
            zk_ensemble_voters == 1
            or zk_ensemble_rollout_phase{phase=~"Paused|Stalled"} == 1
            or zk_ensemble_problem{reason="ClaimDeleted"} offset 1m
          )
          or ignoring (alertname) zkensemble:held{alertname="ClaimDeleted"}
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: PVCs of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} were deleted, and the operator has not yet moved the data to new ones.
          description: Each of these members loses its data when its pod ends. Do not delete a pod or drain a node.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#claimdeleted

      # A new ensemble gets five minutes, and a restore as long as it makes no error.
      - alert: NotServing
        expr: |
          min by (namespace, ensemble) (zk_ensemble_condition{type="Available"}) == 0
          and (
            max by (namespace, ensemble) (zk_ensemble_synced_voters) > max by (namespace, ensemble) (zk_ensemble_voters) / 2
            or max by (namespace, ensemble) (zk_ensemble_rollout_phase{phase="Bootstrapping"}) == 1
              and max by (namespace, ensemble) (zk_ensemble_rollout_phase{phase="Bootstrapping"} offset 4m) == 1
              unless on (namespace, ensemble) zk_ensemble_restoring == 1
          )
          unless on (namespace, ensemble) ALERTS{alertname="QuorumLost", alertstate="firing"}
          or ignoring (alertname) zkensemble:held{alertname="NotServing"}
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} serves no clients.
          description: The ensemble has not started yet, or it has a quorum but no ready pod. kubectl zk status names the cause.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#notserving

      - alert: EnsembleUnreachable
        expr: |
          min by (namespace, ensemble) (zk_ensemble_condition{type="Available"}) == -1
          or ignoring (alertname) zkensemble:held{alertname="EnsembleUnreachable"}
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The operator cannot reach the members of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }}.
          description: Kubernetes reports the pods as ready, so they may serve clients. Rollouts and repairs wait. Check the network policies.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#ensembleunreachable

      - alert: VotersNotSpread
        expr: |
          min by (namespace, ensemble) (zk_ensemble_condition{type="VotersSpread"}) == 0
          or ignoring (alertname) zkensemble:held{alertname="VotersNotSpread"}
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The loss of one node or zone would end the quorum of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }}.
          description: The condition VotersSpread names the node or zone, and the member to move.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#votersnotspread

      - alert: PodRefused
        expr: |
          min by (namespace, ensemble) (zk_ensemble_condition{type="PodsAdmitted"}) == 0
          or ignoring (alertname) zkensemble:held{alertname="PodRefused"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The cluster refuses a pod or a PVC of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }}.
          description: The condition PodsAdmitted quotes the refusal of the quota, limit range, Pod Security or webhook.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#podrefused

      # For the reasons that have no alert of their own.
      - alert: EnsembleDegraded
        expr: |
          max by (namespace, ensemble) (zk_ensemble_condition{type="Degraded"}) == 1
          unless on (namespace, ensemble) ALERTS{alertname=~"QuorumLost|NotServing|WritesRefused|WritesLost|HistoryKept|ClaimDeleted|MembersDivergent|DataUnusable", alertstate="firing"}
          unless on (namespace, ensemble) ALERTS{alertname=~"DigestMismatch|EpochFileUnhealthy|ResyncFailed|MemberUnreachable|RolloutStalled|PodRefused", alertstate="firing"}
          or ignoring (alertname) zkensemble:held{alertname="EnsembleDegraded"}
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} needs attention.
          description: kubectl zk status names the cause, such as a missing Secret or a corrupt file.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#ensembledegraded

      # A single voter is always at risk, so it causes no alert. The synced voters include the leader.
      - alert: QuorumAtRisk
        expr: |
          max by (namespace, ensemble) (zk_ensemble_synced_voters)
            == floor(max by (namespace, ensemble) (zk_ensemble_voters > 1) / 2) + 1
          or ignoring (alertname) zkensemble:held{alertname="QuorumAtRisk"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} will stop serving if one more voter fails.
          description: Only the smallest possible majority of the voters is in sync. Do not drain or upgrade nodes.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#quorumatrisk

      - alert: SplitLeader
        expr: |
          max by (namespace, ensemble) (zk_ensemble_leaders) > 1
          unless on (namespace, ensemble) ALERTS{alertname="QuorumLost", alertstate="firing"}
          or ignoring (alertname) zkensemble:held{alertname="SplitLeader"}
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Several members of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} report that they are the leader.
          description: The leader with the lower epoch has lost its quorum and has not stepped down. Check for a network partition.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#splitleader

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
          unless on (namespace, ensemble) ALERTS{alertname="WritesRefused", alertstate="firing"}
          or ignoring (alertname) zkensemble:held{alertname="MemoryWillFill"}
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: The data of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} will fill its memory within four days.
          description: If the data keeps growing at this rate, the leader will refuse writes that add data.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#memorywillfill

      - alert: MemberOutOfMemory
        expr: time() - max by (namespace, ensemble, member, pod) (max_over_time(zk_ensemble_member_oom_killed_timestamp_seconds[1h])) < 3600
        labels:
          severity: warning
        annotations:
          summary: Member {{ or $labels.pod $labels.member }} of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} was killed for lack of memory.
          description: The other members have the same data and the same limit. Raise the memory in spec.resources.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#memberoutofmemory

      # Logs grow and are purged in cycles. So the ranges cover several cycles, and only disks that are half full count.
      - alert: DiskWillFill
        expr: |
          (
            predict_linear(min by (namespace, ensemble, member, pod) (zk_ensemble_member_disk_free_bytes)[6h:5m], 24 * 3600) < 0
            or
            predict_linear(min by (namespace, ensemble, member, pod) (zk_ensemble_member_disk_free_bytes)[1d:5m], 4 * 24 * 3600) < 0
          )
          and
          min by (namespace, ensemble, member, pod) (zk_ensemble_member_disk_free_bytes / zk_ensemble_member_disk_total_bytes) < 0.5
          unless on (namespace, ensemble) ALERTS{alertname=~"DiskPressure|WritesRefused", alertstate="firing"}
          or ignoring (alertname) zkensemble:held{alertname="DiskWillFill"}
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: The disk of member {{ or $labels.pod $labels.member }} of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} will be full within four days.
          description: If the disk keeps filling at this rate, the member will have no free space for new data.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#diskwillfill

      - alert: BackupFailing
        expr: |
          min by (namespace, ensemble) (zk_ensemble_condition{type="BackupHealthy"}) < 1
          or ignoring (alertname) zkensemble:held{alertname="BackupFailing"}
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The backups of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} are failing.
          description: The backups may lack the latest writes. kubectl zk status names the cause.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#backupfailing

      - alert: BackupOld
        expr: |
          time() - max by (namespace, ensemble) (zk_ensemble_backup_last_archived_timestamp_seconds) > 300
          or
          time() - max by (namespace, ensemble) (zk_ensemble_backup_next_timestamp_seconds) > 3600
          or ignoring (alertname) zkensemble:held{alertname="BackupOld"}
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The newest backup of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} is old.
          description: A restore would lack the latest writes, or a scheduled snapshot is overdue.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#backupold

      - alert: BackupUnverified
        expr: |
          time() - max by (namespace, ensemble) (zk_ensemble_backup_last_verified_timestamp_seconds) > 3 * 3600
          or ignoring (alertname) zkensemble:held{alertname="BackupUnverified"}
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: No backup of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} was verified in three hours.
          description: A restore may fail. The log of the backup agent says why the verification failed.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#backupunverified

      - alert: BackupHasGap
        expr: |
          time() - max by (namespace, ensemble) (zk_ensemble_backup_gap_timestamp_seconds > 0) < 3600
          or ignoring (alertname) zkensemble:held{alertname="BackupHasGap"}
        labels:
          severity: warning
        annotations:
          summary: The backups of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} have a gap.
          description: A range of time cannot be restored. The field status.backup.gap of the ZkEnsemble names the cause.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#backuphasgap

      - alert: BackupDamaged
        expr: |
          max by (namespace, ensemble) (zk_ensemble_backup_damaged) > 0
          or ignoring (alertname) zkensemble:held{alertname="BackupDamaged"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A backup of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} is corrupt or was deleted.
          description: That backup cannot be restored. The field status.backup.damage of the ZkEnsemble names the objects.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#backupdamaged

      - alert: BackupRetentionFailing
        expr: |
          max by (namespace, ensemble) (zk_ensemble_backup_retention_failing) > 0
          or ignoring (alertname) zkensemble:held{alertname="BackupRetentionFailing"}
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The expired backups of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} cannot be deleted.
          description: The backup destination may fill up. The field status.backup.retentionError of the ZkEnsemble names the cause.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#backupretentionfailing

      - alert: BackupClockWrong
        expr: |
          max by (namespace, ensemble) (zk_ensemble_backup_clock_wrong) > 0
          or ignoring (alertname) zkensemble:held{alertname="BackupClockWrong"}
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The backup agent and the leader of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} disagree about the time.
          description: Their clocks differ by more than 5 s. If the leader's clock is wrong, a restore by time gives the data of the wrong time.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#backupclockwrong

      - alert: RolloutStalled
        expr: |
          max by (namespace, ensemble) (zk_ensemble_rollout_phase{phase="Stalled"}) == 1
          or ignoring (alertname) zkensemble:held{alertname="RolloutStalled"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The rollout of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} has stalled.
          description: A new pod failed or was refused, or the rollout has made no progress for progressDeadlineSeconds. The condition Progressing names the cause.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#rolloutstalled

      - alert: DrainOverran
        expr: sum by (namespace, ensemble) (increase(zk_ensemble_drain_overruns_total[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: A member of ZooKeeper ensemble {{ $labels.namespace }}/{{ $labels.ensemble }} was killed because it did not stop in time.
          description: No acknowledged write is lost. The connections of its clients broke, and its next start takes longer.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#drainoverran

      - alert: PassesFail
        expr: sum(increase(controller_runtime_reconcile_errors_total{controller="zkensemble"}[15m])) >= 10
        labels:
          severity: warning
        annotations:
          summary: zk-operator repeatedly fails to reconcile an ensemble.
          description: At least 10 reconciliations failed within 15 minutes. The log of the operator names the ensemble and the error. The members continue to serve.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#passesfail

      # After 10 minutes, /live fails, and Kubernetes restarts the operator.
      - alert: PassesStuck
        expr: |
          sum(workqueue_depth{name="zkensemble"}) > 0
          and
          sum(increase(controller_runtime_reconcile_total{controller="zkensemble"}[5m])) == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: zk-operator has reconciled no ensemble for 5 minutes.
          description: "{{ $value }} ensemble(s) wait for the operator. The members continue to serve."
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#passesstuck

      - alert: WatchNotCurrent
        expr: min by (resource) (zk_operator_watch_current) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: zk-operator cannot watch {{ $labels.resource }}.
          description: The API server refuses the watch or does not answer. The operator sees changes of these objects late.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#watchnotcurrent

      - alert: OperatorDown
        expr: absent(leader_election_master_status{name="zk-operator"} == 1)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: No zk-operator is active.
          description: No replica of the operator holds its Kubernetes Lease, or Prometheus cannot scrape it. Ensembles keep serving, but only alerts that use the members' own metrics can begin to fire.
          runbook_url: https://github.com/zkensemble/zkensemble/blob/main/docs/runbook.md#operatordown
