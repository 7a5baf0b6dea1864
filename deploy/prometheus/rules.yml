# Alerts on what `requorum serve` shows; docs/alerts.md says for each what it means and what to do.
#
# The job is called requorum: change it in RequorumDown if yours is not. Replicas are aggregated away: the one that leads shows a cluster, and for a
# moment there may be two. A metric of something unknown is absent, so that comparisons with it are silent;
# what must not be absent is asked for with unless. Where a limit is among the thresholds of the configuration, requorum_problem says that it is reached.
# requorum_problem also knows of announced maintenance, that a member may need five minutes for a reboot, and that runs fail
# only because a store or the cluster is down, which has an alert of its own.
groups:
  # Wake a person for these: route the label page="true".
  - name: requorum-page
    rules:
      - alert: RequorumDown
        expr: absent(up{job="requorum"} == 1)
        for: 5m
        labels: {severity: critical, page: "true"}
        annotations:
          summary: No replica of requorum serve answers
          description: Nothing is backed up, verified or watched by schedule.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-service-is-gone

      - alert: RequorumNoReplicaLeads
        expr: max by (cluster) (requorum_election_role{role!="follower"}) == 0
        for: 5m
        labels: {severity: critical, page: "true"}
        annotations:
          summary: "{{ $labels.cluster }}: no replica works for this cluster"
          description: All of them wait for another one to do it.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#no-replica-works-for-a-cluster

      # With capture, the age at the scrape counts, because the objective can be shorter than the scrape interval.
      - alert: RequorumNoProvenBackup
        expr: |
          (
            min by (cluster) (timestamp(requorum_capture_stored_timestamp_seconds)
              - requorum_capture_stored_timestamp_seconds)
            or (time() - max by (cluster) (requorum_backup_last_timestamp_seconds))
          ) > on (cluster) max by (cluster) (requorum_objective_seconds{objective="rpo"})
          or on (cluster)
          (time() - max by (cluster) (requorum_backup_last_timestamp_seconds))
            > on (cluster) max by (cluster) (requorum_objective_seconds{objective="backup_age"})
          or on (cluster)
          (max by (cluster) (requorum_objective_seconds{objective=~"rpo|backup_age"}) unless on (cluster) max by (cluster) (requorum_backup_last_timestamp_seconds))
        for: 5m
        labels: {severity: critical, page: "true"}
        annotations:
          summary: "{{ $labels.cluster }}: no proven backup within the objective"
          description: The newest backup is older than objectives.rpo or, without that, than twice the longest gap of its schedule.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#no-proven-backup-within-the-objective

      - alert: RequorumQuorumLost
        expr: max by (cluster) (requorum_cluster_quorum_margin) < 0
        for: 1m
        labels: {severity: critical, page: "true"}
        annotations:
          summary: "{{ $labels.cluster }}: the cluster has stopped"
          description: So many voting members are stopped or have no leader that the others are no quorum. Start no member by hand. Run requorum repair.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-quorum-is-lost

      - alert: RequorumQuorumUnknown
        expr: max by (cluster) (requorum_problem{name="quorum", severity="unknown"}) and on (cluster) max by (cluster) (requorum_cluster_healthy_voters) == 0
        for: 2m
        labels: {severity: critical, page: "true"}
        annotations:
          summary: "{{ $labels.cluster }}: it is unknown whether the cluster serves"
          description: Its members cannot be asked. They may be destroyed, or well, with only requorum's way to them broken.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#members-cannot-be-asked

      - alert: RequorumNoSpace
        expr: max by (cluster) (requorum_cluster_alarm{type="NOSPACE"}) == 1
        labels: {severity: critical, page: "true"}
        annotations:
          summary: "{{ $labels.cluster }}: NOSPACE, the cluster takes no writes"
          description: The database has reached its quota. Run requorum repair.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#nospace

      - alert: RequorumCorrupt
        expr: max by (cluster) (requorum_cluster_alarm{type="CORRUPT"}) == 1
        labels: {severity: critical, page: "true"}
        annotations:
          summary: "{{ $labels.cluster }}: CORRUPT, members hold different data"
          description: Nobody knows whose data is right. Do not disarm the alarm by hand. Run requorum repair.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#corrupt

      - alert: RequorumMembersDiverged
        expr: max by (cluster) (requorum_problem{name="diverged"}) == 1
        labels: {severity: critical, page: "true"}
        annotations:
          summary: "{{ $labels.cluster }}: members have different data"
          description: Run requorum repair.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#members-have-different-data

      - alert: RequorumClusterWentBack
        expr: max by (cluster) (requorum_problem{name="went_back"} or requorum_problem{name="missing_writes", severity="critical"}) == 1
        labels: {severity: critical, page: "true"}
        annotations:
          summary: "{{ $labels.cluster }}: the cluster lacks writes that its backups have"
          description: It may have been started empty, or restored while a store was away. FIRST, if the last primary of Patroni is away or was replaced, stop Patroni and PostgreSQL there, and copy its data directory. Then run requorum repair.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-cluster-went-back

      - alert: RequorumBackupsTampered
        expr: max by (cluster) (requorum_problem{name=~"tampered|two_writers"}) == 1
        labels: {severity: critical, page: "true"}
        annotations:
          summary: "{{ $labels.cluster }}: backups were hidden, replaced, planted or removed"
          description: Someone else may have the keys of a store, or a cloned machine writes to it. requorum check names the backups or the machines.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#backups-were-tampered-with

  # These can wait for working hours.
  - name: requorum
    rules:
      - alert: RequorumChangesNotStored
        expr: max by (cluster, name) (requorum_problem{name=~"capture|capture_gap"})
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: changes are not stored ({{ $labels.name }})"
          description: Capture is behind, or has left a gap.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#changes-are-not-stored

      - alert: RequorumBackupFailing
        expr: max by (cluster) (requorum_problem{name="snapshot_failed"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: backups fail"
          description: The last scheduled backup failed, and none has succeeded since.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-run-fails

      - alert: RequorumRunFailing
        expr: |
          max by (cluster, kind) (
            label_replace(
              requorum_problem{name=~"(expire|copy|verify|defrag|drill)_failed"}, "kind", "$1", "name", "(.*)_failed"
            )
          )
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.kind }} fails"
          description: The last run of this kind failed, and none has succeeded since.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-run-fails

      - alert: RequorumRunMissed
        expr: |
          time() - max by (cluster, kind) (requorum_run_next_timestamp_seconds) > 900
          unless on (cluster, kind)
          max by (cluster, kind) (requorum_runs_in_progress) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.kind }} was due {{ $value | humanizeDuration }} ago and has not begun"
          description: The service answers, but does not run what is due.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-run-was-missed

      - alert: RequorumBackupShrunk
        expr: |
          max by (cluster) (requorum_backup_last_keys) < 0.5 * max by (cluster) (max_over_time(requorum_backup_last_keys[1d]))
          unless on (cluster)
          max by (cluster) (max_over_time(requorum_problem{name="suspicious_backup"}[1d]))
          or on (cluster)
          max by (cluster) (requorum_problem{name="suspicious_backup"})
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: the last backup is suspicious: shrunken, or of another cluster"
          description: The cluster may have lost its data, or a fresh one may answer in its place. Retention must not age out the good backups.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-backup-shrank-or-is-foreign

      - alert: RequorumBackupFailedVerification
        expr: max by (cluster) (requorum_backups_failed_verification) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} backups failed their verification"
          description: They do not count and do not protect others from retention.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-backup-failed-its-verification

      - alert: RequorumNoVerification
        expr: max by (cluster) (requorum_problem{name="unverified"})
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: no backup was verified for too long"
          description: Whether what is stored can still be read is not known.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#no-recent-verification

      - alert: RequorumNoDrill
        expr: |
          (time() - max by (cluster) (requorum_drill_last_timestamp_seconds)) > on (cluster) max by (cluster) (requorum_objective_seconds{objective="drill_age"})
          or on (cluster)
          (max by (cluster) (requorum_objective_seconds{objective="drill_age"}) unless on (cluster) max by (cluster) (requorum_drill_last_timestamp_seconds))
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: no drill within the objective"
          description: Nobody knows how long a restore takes, or whether it works.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#no-drill-within-the-objective

      - alert: RequorumNotReady
        expr: max by (cluster, part) (requorum_readiness{state="failed"}) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: a restore would not work, because of its {{ $labels.part }}"
          description: requorum config check shows why.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-restore-would-not-work

      - alert: RequorumReadinessNotChecked
        expr: max by (cluster) (requorum_problem{name="readiness_age"})
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the daily check has stopped"
          description: Nobody knows whether a restore could still log in on the members.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-daily-check-has-stopped

      - alert: RequorumStoreUnreachable
        expr: max by (cluster, store) (requorum_store_reachable) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the store {{ $labels.store }} cannot be listed"
          description: Backups go to the next store, and copies are missing here. Nothing is expired while not all is known.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-store-is-unreachable

      - alert: RequorumRestoreUnderWay
        expr: max by (cluster) (requorum_restore_hold) == 1
        for: 4h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: a restore holds scheduled work for hours"
          description: No scheduled backup is taken and nothing is expired until it is finished or undone.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-restore-is-under-way

      - alert: RequorumRestoreUnproven
        expr: max by (cluster) (requorum_problem{name="restore_verdict"} or requorum_problem{name="missing_writes", severity!="critical"})
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: a restore did not prove everything"
          description: A client lost data, may have lost data, or is not back, or something is missing. It stays until somebody acknowledges the run.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-restore-did-not-prove-everything

      - alert: RequorumConfigurationRefused
        expr: min by (instance) (requorum_config_reload_success) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the changed configuration was refused"
          description: The old one stays in use until the mistakes are corrected; a restart would fail.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-configuration-was-refused

      - alert: RequorumClusterRemoved
        expr: |
          (max by (cluster) (max_over_time(requorum_election_role[1d])) unless on (cluster) max by (cluster) (requorum_election_role))
          and on ()
          max(requorum_config_reload_success)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: no longer backed up, since no configuration has the cluster"
          description: It was backed up within the last day. All its other alerts are silent now.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-cluster-was-removed

      - alert: RequorumNotificationsFailing
        expr: max by (instance) (requorum_problem{name="notifications"})
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: a receiver takes no notifications"
          description: Whoever relies on it does not learn of problems.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#notifications-do-not-arrive

      - alert: RequorumCertificateExpiring
        expr: |
          min by (cluster) (requorum_member_certificate_expiry_timestamp_seconds or requorum_client_certificate_expiry_timestamp_seconds) - time()
          and on (cluster)
          max by (cluster) (requorum_problem{name="certificate", severity="warning"})
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: a certificate expires in {{ $value | humanizeDuration }}"
          description: A member's or the one that requorum presents.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-certificate-expires

      - alert: RequorumCertificateExpiringNow
        expr: |
          min by (cluster) (requorum_member_certificate_expiry_timestamp_seconds or requorum_client_certificate_expiry_timestamp_seconds) - time()
          and on (cluster)
          max by (cluster) (requorum_problem{name="certificate", severity="critical"})
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: a certificate expires in {{ $value | humanizeDuration }}"
          description: A member's or the one that requorum presents.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-certificate-expires

      - alert: RequorumNotWatched
        expr: time() - max by (cluster) (requorum_cluster_observed_timestamp_seconds) > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: not looked at for {{ $value | humanizeDuration }}"
          description: The service answers, but does not observe this cluster any more.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-cluster-is-not-watched

      - alert: RequorumProblem
        expr: max by (cluster, name) (requorum_problem{name=~"access|unasked|mixed_clusters|rebuilt|leader_changes|lag|slow_disk|disk_full|deletion|clock_skew|fragmentation|agents|files|unlocked|coordination|not_supported|restart_needed"} or requorum_problem{name="stores", cluster!=""})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.name }}"
          description: requorum check says what was found and what to try.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#other-problems

  # These repeat etcd's own alerts. Remove the group if you have those.
  - name: requorum-clusters
    rules:
      - alert: RequorumBackupGrown
        expr: max by (cluster) (requorum_backup_last_database_bytes) > 3 * min by (cluster) (min_over_time(requorum_backup_last_database_bytes[1d])) and max by (cluster) (requorum_backup_last_database_bytes) > 2.5e8
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the database has grown to more than three times its size of the last day"
          description: Something writes without bounds, or compaction has stopped. The quota comes next.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-database-grew

      - alert: RequorumNoLeader
        expr: max by (cluster) (requorum_cluster_has_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: no member knows a leader"
          description: The cluster takes no writes and answers no linearizable reads.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#there-is-no-leader

      # serve makes this problem critical after an hour outside of maintenance. Until then, RequorumMemberDown warns.
      - alert: RequorumQuorumAtRisk
        expr: max by (cluster) (requorum_problem{name="quorum", severity="critical"}) and on (cluster) max by (cluster) (requorum_cluster_quorum_margin) == 0
        for: 2m  # the problem of a lost quorum outlasts the outage by some observations
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: one more failed member stops the cluster"
          description: For an hour, all voting members that are left have been needed for the quorum.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-quorum-is-at-risk

      - alert: RequorumMemberDown
        expr: |
          max by (cluster) (requorum_problem{name="member_down"}) and on (cluster) max by (cluster) (requorum_cluster_quorum_margin) > 0
          or on (cluster)
          max by (cluster) (requorum_problem{name="quorum", severity="warning"}) and on (cluster) max by (cluster) (requorum_cluster_quorum_margin) == 0
          or on (cluster)
          max by (cluster) (requorum_problem{name="quorum", severity="unknown"}) and on (cluster) max by (cluster) (requorum_cluster_healthy_voters) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: a member does not serve, or cannot be asked"
          description: The cluster goes on without it.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-quorum-is-at-risk

      - alert: RequorumDatabaseNearQuota
        expr: |
          max by (cluster) (requorum_member_database_bytes / requorum_member_database_quota_bytes)
          and on (cluster)
          max by (cluster) (requorum_problem{name="database_size", severity="warning"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the database has reached {{ $value | humanizePercentage }} of its quota"
          description: At 100 % the cluster takes no writes. requorum show --sizes shows what fills it.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-database-is-near-its-quota

      - alert: RequorumDatabaseAtQuota
        expr: |
          max by (cluster) (requorum_member_database_bytes / requorum_member_database_quota_bytes)
          and on (cluster)
          max by (cluster) (requorum_problem{name="database_size", severity="critical"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: the database has reached {{ $value | humanizePercentage }} of its quota"
          description: At 100 % the cluster takes no writes. requorum show --sizes shows what fills it.
          runbook_url: https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-database-is-near-its-quota
