# promtool test rules rules_test.yml
rule_files: [rules.yml]
evaluation_interval: 1m

tests:
  - name: a healthy cluster that meets its objectives raises nothing
    interval: 1m
    input_series:
      - {series: 'up{job="requorum",instance="a"}', values: '1x240'}
      - {series: 'requorum_backup_last_timestamp_seconds{cluster="dcs",instance="a"}', values: '0+60x240'}
      - {series: 'requorum_objective_seconds{cluster="dcs",objective="rpo",instance="a"}', values: '3600x240'}
      - {series: 'requorum_objective_seconds{cluster="dcs",objective="drill_age",instance="a"}', values: '3600x240'}
      - {series: 'requorum_drill_last_timestamp_seconds{cluster="dcs",instance="a"}', values: '0+60x240'}
      - {series: 'requorum_verification_last_timestamp_seconds{cluster="dcs",instance="a"}', values: '0+60x240'}
      - {series: 'requorum_election_role{cluster="dcs",instance="a",role="leader"}', values: '1x240'}
      - {series: 'requorum_election_role{cluster="dcs",instance="a",role="follower"}', values: '0x240'}
      - {series: 'requorum_run_failing{cluster="dcs",kind="snapshot",instance="a"}', values: '0x240'}
      - {series: 'requorum_run_next_timestamp_seconds{cluster="dcs",kind="snapshot",instance="a"}', values: '3600+60x240'}
      - {series: 'requorum_backup_last_keys{cluster="dcs",instance="a"}', values: '1000+1x240'}
      - {series: 'requorum_backup_last_database_bytes{cluster="dcs",instance="a"}', values: '1000000000x240'}
      - {series: 'requorum_backups_failed_verification{cluster="dcs",instance="a"}', values: '0x240'}
      - {series: 'requorum_store_reachable{cluster="dcs",store="main",instance="a"}', values: '1x240'}
      - {series: 'requorum_restore_hold{cluster="dcs",instance="a"}', values: '0x240'}
      - {series: 'requorum_config_reload_success{instance="a"}', values: '1x240'}
      - {series: 'requorum_cluster_quorum_margin{cluster="dcs",instance="a"}', values: '1x240'}
      - {series: 'requorum_cluster_voters{cluster="dcs",instance="a"}', values: '3x240'}
      - {series: 'requorum_cluster_healthy_voters{cluster="dcs",instance="a"}', values: '3x240'}
      - {series: 'requorum_cluster_has_leader{cluster="dcs",instance="a"}', values: '1x240'}
      - {series: 'requorum_cluster_alarm{cluster="dcs",type="NOSPACE",instance="a"}', values: '0x240'}
      - {series: 'requorum_cluster_alarm{cluster="dcs",type="CORRUPT",instance="a"}', values: '0x240'}
      - {series: 'requorum_cluster_observed_timestamp_seconds{cluster="dcs",instance="a"}', values: '0+60x240'}
      - {series: 'requorum_member_database_bytes{cluster="dcs",endpoint="http://1",instance="a"}', values: '1000000000x240'}
      - {series: 'requorum_member_database_quota_bytes{cluster="dcs",endpoint="http://1",instance="a"}', values: '8000000000x240'}
      - {series: 'requorum_member_certificate_expiry_timestamp_seconds{cluster="dcs",endpoint="http://1",instance="a"}', values: '9000000x240'}
      - {series: 'requorum_client_certificate_expiry_timestamp_seconds{cluster="dcs",instance="a"}', values: '9000000x240'}
    alert_rule_test:
      - {eval_time: 230m, alertname: RequorumDown, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumNoReplicaLeads, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumNoProvenBackup, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumBackupFailing, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumRunFailing, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumRunMissed, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumBackupShrunk, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumBackupGrown, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumBackupFailedVerification, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumNoVerification, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumNoDrill, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumNotReady, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumReadinessNotChecked, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumStoreUnreachable, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumRestoreUnderWay, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumRestoreUnproven, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumConfigurationRefused, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumClusterRemoved, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumNotificationsFailing, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumQuorumLost, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumQuorumUnknown, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumNoLeader, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumQuorumAtRisk, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumMemberDown, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumNoSpace, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumCorrupt, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumMembersDiverged, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumClusterWentBack, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumDatabaseNearQuota, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumDatabaseAtQuota, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumCertificateExpiring, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumCertificateExpiringNow, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumNotWatched, exp_alerts: []}
      - {eval_time: 230m, alertname: RequorumProblem, exp_alerts: []}

  - name: every replica is gone
    interval: 1m
    input_series:
      - {series: 'up{job="requorum",instance="a"}', values: '1x5 0x20'}
      - {series: 'up{job="requorum",instance="b"}', values: '1x10 0x20'}
    alert_rule_test:
      - {eval_time: 14m, alertname: RequorumDown, exp_alerts: []}
      - eval_time: 18m
        alertname: RequorumDown
        exp_alerts:
          - exp_labels: {page: "true", severity: critical}
            exp_annotations:
              summary: 'No replica of requorum serve answers'
              description: 'Nothing is backed up, verified or watched by schedule.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-service-is-gone'

  - name: a restore did not prove everything, until it is acknowledged
    interval: 1m
    input_series:
      - {series: 'requorum_problem{cluster="dcs",name="restore_verdict",severity="warning",instance="a"}', values: '_x5 1x10 _x10'}
    alert_rule_test:
      - {eval_time: 4m, alertname: RequorumRestoreUnproven, exp_alerts: []}
      - eval_time: 8m
        alertname: RequorumRestoreUnproven
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: warning}
            exp_annotations:
              summary: 'dcs: a restore did not prove everything'
              description: 'A client lost data, may have lost data, or is not back, or something is missing. It stays until somebody acknowledges the run.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-restore-did-not-prove-everything'

  - name: the newest backup is older than the objective
    interval: 1m
    input_series:
      - {series: 'requorum_backup_last_timestamp_seconds{cluster="dcs",instance="a"}', values: '0x90'}
      - {series: 'requorum_objective_seconds{cluster="dcs",objective="rpo",instance="a"}', values: '3600x90'}
    alert_rule_test:
      - {eval_time: 64m, alertname: RequorumNoProvenBackup, exp_alerts: []}
      - eval_time: 68m
        alertname: RequorumNoProvenBackup
        exp_alerts:
          - exp_labels: {cluster: dcs, page: "true", severity: critical}
            exp_annotations:
              summary: 'dcs: no proven backup within the objective'
              description: 'The newest backup is older than objectives.rpo or, without that, than twice the longest gap of its schedule.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#no-proven-backup-within-the-objective'

  - name: without an RPO the schedule sets the limit, whatever is captured
    interval: 1m
    input_series:
      - {series: 'requorum_backup_last_timestamp_seconds{cluster="dcs"}', values: '0x140'}
      - {series: 'requorum_capture_stored_timestamp_seconds{cluster="dcs"}', values: '0+60x140'}
      - {series: 'requorum_objective_seconds{cluster="dcs",objective="backup_age"}', values: '7200x140'}
    alert_rule_test:
      - {eval_time: 124m, alertname: RequorumNoProvenBackup, exp_alerts: []}
      - eval_time: 128m
        alertname: RequorumNoProvenBackup
        exp_alerts:
          - exp_labels: {cluster: dcs, page: "true", severity: critical}
            exp_annotations:
              summary: 'dcs: no proven backup within the objective'
              description: 'The newest backup is older than objectives.rpo or, without that, than twice the longest gap of its schedule.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#no-proven-backup-within-the-objective'

  - name: a replica that is behind does not hide what another sees
    interval: 1m
    input_series:
      - {series: 'requorum_backup_last_timestamp_seconds{cluster="dcs",instance="a"}', values: '0x90'}
      - {series: 'requorum_backup_last_timestamp_seconds{cluster="dcs",instance="b"}', values: '0+60x90'}
      - {series: 'requorum_objective_seconds{cluster="dcs",objective="rpo",instance="a"}', values: '3600x90'}
    alert_rule_test:
      - eval_time: 80m
        alertname: RequorumNoProvenBackup
        exp_alerts: []

  - name: captured changes count, until they stop
    interval: 2m
    input_series:
      - {series: 'requorum_backup_last_timestamp_seconds{cluster="dcs"}', values: '0x30'}
      - {series: 'requorum_capture_stored_timestamp_seconds{cluster="dcs"}', values: '0+120x10 1200x19'}
      - {series: 'requorum_objective_seconds{cluster="dcs",objective="rpo"}', values: '15x30'}
      - {series: 'requorum_problem{cluster="dcs",name="capture"}', values: '_x11 1x19'}
    alert_rule_test:
      - {eval_time: 19m, alertname: RequorumNoProvenBackup, exp_alerts: []}
      - eval_time: 30m
        alertname: RequorumNoProvenBackup
        exp_alerts:
          - exp_labels: {cluster: dcs, page: "true", severity: critical}
            exp_annotations:
              summary: 'dcs: no proven backup within the objective'
              description: 'The newest backup is older than objectives.rpo or, without that, than twice the longest gap of its schedule.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#no-proven-backup-within-the-objective'
      - eval_time: 30m
        alertname: RequorumChangesNotStored
        exp_alerts:
          - exp_labels: {cluster: dcs, name: capture, severity: warning}
            exp_annotations:
              summary: 'dcs: changes are not stored (capture)'
              description: 'Capture is behind, or has left a gap.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#changes-are-not-stored'

  - name: there never was a backup
    interval: 1m
    input_series:
      - {series: 'requorum_objective_seconds{cluster="dcs",objective="rpo",instance="a"}', values: '3600x20'}
    alert_rule_test:
      - {eval_time: 4m, alertname: RequorumNoProvenBackup, exp_alerts: []}
      - eval_time: 6m
        alertname: RequorumNoProvenBackup
        exp_alerts:
          - exp_labels: {cluster: dcs, page: "true", severity: critical}
            exp_annotations:
              summary: 'dcs: no proven backup within the objective'
              description: 'The newest backup is older than objectives.rpo or, without that, than twice the longest gap of its schedule.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#no-proven-backup-within-the-objective'

  - name: the leader's backups fail
    interval: 1m
    input_series:
      - {series: 'requorum_problem{cluster="dcs",name="snapshot_failed",severity="critical",instance="a"}', values: '_x6 1x30'}
    alert_rule_test:
      - {eval_time: 14m, alertname: RequorumBackupFailing, exp_alerts: []}
      - eval_time: 18m
        alertname: RequorumBackupFailing
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: warning}
            exp_annotations:
              summary: 'dcs: backups fail'
              description: 'The last scheduled backup failed, and none has succeeded since.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-run-fails'

  - name: runs fail because the cluster or a store is down
    interval: 1m
    input_series:
      - {series: 'requorum_run_failing{cluster="dcs",kind="snapshot",instance="a"}', values: '1x90'}
      - {series: 'requorum_run_failing{cluster="dcs",kind="expire",instance="a"}', values: '1x90'}
      - {series: 'requorum_election_role{cluster="dcs",role="leader",instance="a"}', values: '1x90'}
    alert_rule_test:
      - {eval_time: 80m, alertname: RequorumBackupFailing, exp_alerts: []}
      - {eval_time: 80m, alertname: RequorumRunFailing, exp_alerts: []}

  - name: verification fails
    interval: 1m
    input_series:
      - {series: 'requorum_problem{cluster="dcs",name="verify_failed",severity="critical",instance="a"}', values: '1x90'}
    alert_rule_test:
      - {eval_time: 58m, alertname: RequorumRunFailing, exp_alerts: []}
      - eval_time: 62m
        alertname: RequorumRunFailing
        exp_alerts:
          - exp_labels: {cluster: dcs, kind: verify, severity: warning}
            exp_annotations:
              summary: 'dcs: verify fails'
              description: 'The last run of this kind failed, and none has succeeded since.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-run-fails'

  - name: defragmentation fails
    interval: 1m
    input_series:
      - {series: 'requorum_problem{cluster="dcs",name="defrag_failed",severity="critical",instance="a"}', values: '1x90'}
    alert_rule_test:
      - {eval_time: 58m, alertname: RequorumRunFailing, exp_alerts: []}
      - eval_time: 62m
        alertname: RequorumRunFailing
        exp_alerts:
          - exp_labels: {cluster: dcs, kind: defrag, severity: warning}
            exp_annotations:
              summary: 'dcs: defrag fails'
              description: 'The last run of this kind failed, and none has succeeded since.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-run-fails'

  - name: a run is due and does not begin
    interval: 1m
    input_series:
      - {series: 'requorum_run_next_timestamp_seconds{cluster="dcs",kind="snapshot",instance="a"}', values: '600x60'}
    alert_rule_test:
      - {eval_time: 29m, alertname: RequorumRunMissed, exp_alerts: []}
      - eval_time: 32m
        alertname: RequorumRunMissed
        exp_alerts:
          - exp_labels: {cluster: dcs, kind: snapshot, severity: warning}
            exp_annotations:
              summary: 'dcs: snapshot was due 22m 0s ago and has not begun'
              description: 'The service answers, but does not run what is due.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-run-was-missed'

  - name: a run that is due is under way, of another kind than the one that does not begin
    interval: 1m
    input_series:
      - {series: 'requorum_run_next_timestamp_seconds{cluster="dcs",kind="snapshot",instance="a"}', values: '600x60'}
      - {series: 'requorum_run_next_timestamp_seconds{cluster="dcs",kind="verify",instance="a"}', values: '600x60'}
      - {series: 'requorum_runs_in_progress{cluster="dcs",kind="snapshot",instance="a"}', values: '1x60'}
      - {series: 'requorum_runs_in_progress{cluster="dcs",kind="verify",instance="a"}', values: '0x60'}
    alert_rule_test:
      - eval_time: 32m
        alertname: RequorumRunMissed
        exp_alerts:
          - exp_labels: {cluster: dcs, kind: verify, severity: warning}
            exp_annotations:
              summary: 'dcs: verify was due 22m 0s ago and has not begun'
              description: 'The service answers, but does not run what is due.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-run-was-missed'

  - name: a backup holds less than half of the keys
    interval: 1m
    input_series:
      - {series: 'requorum_backup_last_keys{cluster="dcs",instance="a"}', values: '1000x10 499x10'}
    alert_rule_test:
      - {eval_time: 9m, alertname: RequorumBackupShrunk, exp_alerts: []}
      - eval_time: 12m
        alertname: RequorumBackupShrunk
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: critical}
            exp_annotations:
              summary: 'dcs: the last backup is suspicious: shrunken, or of another cluster'
              description: 'The cluster may have lost its data, or a fresh one may answer in its place. Retention must not age out the good backups.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-backup-shrank-or-is-foreign'

  - name: the first backup after another replica has taken over holds less than half of the keys
    interval: 1m
    input_series:
      - {series: 'requorum_backup_last_keys{cluster="dcs",instance="a"}', values: '1000x10 stale'}
      - {series: 'requorum_backup_last_keys{cluster="dcs",instance="b"}', values: '_x12 499x10'}
    alert_rule_test:
      - {eval_time: 9m, alertname: RequorumBackupShrunk, exp_alerts: []}
      - eval_time: 14m
        alertname: RequorumBackupShrunk
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: critical}
            exp_annotations:
              summary: 'dcs: the last backup is suspicious: shrunken, or of another cluster'
              description: 'The cluster may have lost its data, or a fresh one may answer in its place. Retention must not age out the good backups.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-backup-shrank-or-is-foreign'

  - name: what requorum itself finds suspicious
    interval: 1m
    input_series:
      - {series: 'requorum_problem{cluster="dcs",name="suspicious_backup",severity="critical",instance="a"}', values: '1x10'}
    alert_rule_test:
      - eval_time: 1m
        alertname: RequorumBackupShrunk
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: critical}
            exp_annotations:
              summary: 'dcs: the last backup is suspicious: shrunken, or of another cluster'
              description: 'The cluster may have lost its data, or a fresh one may answer in its place. Retention must not age out the good backups.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-backup-shrank-or-is-foreign'

  - name: somebody acknowledges that keys were deleted
    interval: 1m
    input_series:
      - {series: 'requorum_backup_last_keys{cluster="dcs",instance="a"}', values: '1000x10 499x60'}
      - {series: 'requorum_problem{cluster="dcs",name="suspicious_backup",severity="critical",instance="a"}', values: '_x11 1x20 stale'}
    alert_rule_test:
      - eval_time: 20m
        alertname: RequorumBackupShrunk
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: critical}
            exp_annotations:
              summary: 'dcs: the last backup is suspicious: shrunken, or of another cluster'
              description: 'The cluster may have lost its data, or a fresh one may answer in its place. Retention must not age out the good backups.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-backup-shrank-or-is-foreign'
      - {eval_time: 40m, alertname: RequorumBackupShrunk, exp_alerts: []}

  - name: a database grows to four times its size
    interval: 1m
    input_series:
      - {series: 'requorum_backup_last_database_bytes{cluster="dcs",instance="a"}', values: '1000000000x10 4000000000x10'}
    alert_rule_test:
      - {eval_time: 9m, alertname: RequorumBackupGrown, exp_alerts: []}
      - eval_time: 12m
        alertname: RequorumBackupGrown
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: warning}
            exp_annotations:
              summary: 'dcs: the database has grown to more than three times its size of the last day'
              description: 'Something writes without bounds, or compaction has stopped. The quota comes next.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-database-grew'

  - name: a database has grown when another replica takes over
    interval: 1m
    input_series:
      - {series: 'requorum_backup_last_database_bytes{cluster="dcs",instance="a"}', values: '1000000000x10 stale'}
      - {series: 'requorum_backup_last_database_bytes{cluster="dcs",instance="b"}', values: '_x12 4000000000x10'}
    alert_rule_test:
      - {eval_time: 9m, alertname: RequorumBackupGrown, exp_alerts: []}
      - eval_time: 14m
        alertname: RequorumBackupGrown
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: warning}
            exp_annotations:
              summary: 'dcs: the database has grown to more than three times its size of the last day'
              description: 'Something writes without bounds, or compaction has stopped. The quota comes next.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-database-grew'

  - name: a small database may grow
    interval: 1m
    input_series:
      - {series: 'requorum_backup_last_database_bytes{cluster="dcs",instance="a"}', values: '10000000x10 90000000x10'}
    alert_rule_test:
      - eval_time: 12m
        alertname: RequorumBackupGrown
        exp_alerts: []

  - name: a backup failed its verification
    interval: 1m
    input_series:
      - {series: 'requorum_backups_failed_verification{cluster="dcs",instance="a"}', values: '0x5 2x10'}
    alert_rule_test:
      - {eval_time: 4m, alertname: RequorumBackupFailedVerification, exp_alerts: []}
      - eval_time: 7m
        alertname: RequorumBackupFailedVerification
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: warning}
            exp_annotations:
              summary: 'dcs: 2 backups failed their verification'
              description: 'They do not count and do not protect others from retention.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-backup-failed-its-verification'

  - name: limits that the configuration has raised
    interval: 1m
    input_series:
      - {series: 'requorum_verification_last_timestamp_seconds{cluster="dcs",instance="a"}', values: '-600000x200'}
      - {series: 'requorum_member_database_bytes{cluster="dcs",endpoint="http://1",instance="a"}', values: '950x200'}
      - {series: 'requorum_member_database_quota_bytes{cluster="dcs",endpoint="http://1",instance="a"}', values: '1000x200'}
      - {series: 'requorum_client_certificate_expiry_timestamp_seconds{cluster="dcs",instance="a"}', values: '173100x200'}
    alert_rule_test:
      - {eval_time: 190m, alertname: RequorumNoVerification, exp_alerts: []}
      - {eval_time: 190m, alertname: RequorumDatabaseNearQuota, exp_alerts: []}
      - {eval_time: 190m, alertname: RequorumDatabaseAtQuota, exp_alerts: []}
      - {eval_time: 190m, alertname: RequorumCertificateExpiring, exp_alerts: []}
      - {eval_time: 190m, alertname: RequorumCertificateExpiringNow, exp_alerts: []}

  - name: nothing was ever verified
    interval: 1m
    input_series:
      - {series: 'requorum_problem{cluster="dcs",name="unverified",severity="warning",instance="a"}', values: '1x90'}
    alert_rule_test:
      - {eval_time: 58m, alertname: RequorumNoVerification, exp_alerts: []}
      - eval_time: 62m
        alertname: RequorumNoVerification
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: warning}
            exp_annotations:
              summary: 'dcs: no backup was verified for too long'
              description: 'Whether what is stored can still be read is not known.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#no-recent-verification'

  - name: the last drill is older than the objective
    interval: 1m
    input_series:
      - {series: 'requorum_drill_last_timestamp_seconds{cluster="dcs",instance="a"}', values: '0x200'}
      - {series: 'requorum_objective_seconds{cluster="dcs",objective="drill_age",instance="a"}', values: '3600x200'}
    alert_rule_test:
      - {eval_time: 118m, alertname: RequorumNoDrill, exp_alerts: []}
      - eval_time: 125m
        alertname: RequorumNoDrill
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: warning}
            exp_annotations:
              summary: 'dcs: no drill within the objective'
              description: 'Nobody knows how long a restore takes, or whether it works.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#no-drill-within-the-objective'

  - name: a restore would not work
    interval: 1m
    input_series:
      - {series: 'requorum_readiness{cluster="dcs",part="hosts",state="failed",instance="a"}', values: '1x90'}
      - {series: 'requorum_readiness{cluster="dcs",part="data",state="failed",instance="a"}', values: '0x90'}
    alert_rule_test:
      - {eval_time: 58m, alertname: RequorumNotReady, exp_alerts: []}
      - eval_time: 62m
        alertname: RequorumNotReady
        exp_alerts:
          - exp_labels: {cluster: dcs, part: hosts, severity: warning}
            exp_annotations:
              summary: 'dcs: a restore would not work, because of its hosts'
              description: 'requorum config check shows why.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-restore-would-not-work'

  - name: the daily check has stopped
    interval: 1m
    input_series:
      - {series: 'requorum_problem{cluster="dcs",name="readiness_age",severity="warning",instance="a"}', values: '1x90'}
    alert_rule_test:
      - {eval_time: 58m, alertname: RequorumReadinessNotChecked, exp_alerts: []}
      - eval_time: 62m
        alertname: RequorumReadinessNotChecked
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: warning}
            exp_annotations:
              summary: 'dcs: the daily check has stopped'
              description: 'Nobody knows whether a restore could still log in on the members.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-daily-check-has-stopped'

  - name: there never was a drill
    interval: 1m
    input_series:
      - {series: 'requorum_objective_seconds{cluster="dcs",objective="drill_age",instance="a"}', values: '3600x90'}
    alert_rule_test:
      - {eval_time: 58m, alertname: RequorumNoDrill, exp_alerts: []}
      - eval_time: 62m
        alertname: RequorumNoDrill
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: warning}
            exp_annotations:
              summary: 'dcs: no drill within the objective'
              description: 'Nobody knows how long a restore takes, or whether it works.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#no-drill-within-the-objective'

  - name: a store is down for every replica
    interval: 1m
    input_series:
      - {series: 'requorum_store_reachable{cluster="dcs",store="offsite",instance="a"}', values: '0x30'}
      - {series: 'requorum_store_reachable{cluster="dcs",store="offsite",instance="b"}', values: '1x5 0x30'}
    alert_rule_test:
      - {eval_time: 19m, alertname: RequorumStoreUnreachable, exp_alerts: []}
      - eval_time: 23m
        alertname: RequorumStoreUnreachable
        exp_alerts:
          - exp_labels: {cluster: dcs, store: offsite, severity: warning}
            exp_annotations:
              summary: 'dcs: the store offsite cannot be listed'
              description: 'Backups go to the next store, and copies are missing here. Nothing is expired while not all is known.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-store-is-unreachable'

  - name: a restore holds for hours
    interval: 1m
    input_series:
      - {series: 'requorum_restore_hold{cluster="dcs",instance="a"}', values: '1x300'}
    alert_rule_test:
      - {eval_time: 239m, alertname: RequorumRestoreUnderWay, exp_alerts: []}
      - eval_time: 242m
        alertname: RequorumRestoreUnderWay
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: warning}
            exp_annotations:
              summary: 'dcs: a restore holds scheduled work for hours'
              description: 'No scheduled backup is taken and nothing is expired until it is finished or undone.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-restore-is-under-way'

  - name: a cluster disappears from the configuration, by a reload or by a new start
    interval: 1m
    input_series:
      - {series: 'requorum_election_role{cluster="dcs",instance="a",role="leader"}', values: '1x100'}
      - {series: 'requorum_election_role{cluster="lab",instance="a",role="leader"}', values: '1x30 stale'}
      - {series: 'requorum_config_reload_success{instance="a"}', values: '1x30 stale 1x70'}
    alert_rule_test:
      - {eval_time: 35m, alertname: RequorumClusterRemoved, exp_alerts: []}
      - eval_time: 45m
        alertname: RequorumClusterRemoved
        exp_alerts:
          - exp_labels: {cluster: lab, severity: warning}
            exp_annotations:
              summary: 'lab: no longer backed up, since no configuration has the cluster'
              description: 'It was backed up within the last day. All its other alerts are silent now.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-cluster-was-removed'

  - name: a service that is gone has removed no cluster
    interval: 1m
    input_series:
      - {series: 'requorum_election_role{cluster="dcs",instance="a",role="leader"}', values: '1x30 stale'}
      - {series: 'requorum_config_reload_success{instance="a"}', values: '1x30 stale'}
    alert_rule_test:
      - {eval_time: 60m, alertname: RequorumClusterRemoved, exp_alerts: []}

  - name: a receiver takes no notifications
    interval: 1m
    input_series:
      - {series: 'requorum_problem{cluster="",name="notifications",severity="warning",instance="a"}', values: '1x10'}
    alert_rule_test:
      - eval_time: 1m
        alertname: RequorumNotificationsFailing
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations:
              summary: 'a: a receiver takes no notifications'
              description: 'Whoever relies on it does not learn of problems.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#notifications-do-not-arrive'

  - name: a changed configuration is refused
    interval: 1m
    input_series:
      - {series: 'requorum_config_reload_success{instance="a"}', values: '1x5 0x10'}
    alert_rule_test:
      - {eval_time: 5m, alertname: RequorumConfigurationRefused, exp_alerts: []}
      - eval_time: 8m
        alertname: RequorumConfigurationRefused
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations:
              summary: 'a: the changed configuration was refused'
              description: 'The old one stays in use until the mistakes are corrected; a restart would fail.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-configuration-was-refused'

  - name: too few members serve
    interval: 1m
    input_series:
      - {series: 'requorum_cluster_quorum_margin{cluster="dcs",instance="a"}', values: '1x5 -1x10'}
    alert_rule_test:
      - {eval_time: 5m, alertname: RequorumQuorumLost, exp_alerts: []}
      - eval_time: 8m
        alertname: RequorumQuorumLost
        exp_alerts:
          - exp_labels: {cluster: dcs, page: "true", severity: critical}
            exp_annotations:
              summary: 'dcs: the cluster has stopped'
              description: 'So many voting members are stopped or have no leader that the others are no quorum. Start no member by hand. Run requorum repair.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-quorum-is-lost'

  - name: no member can be asked
    interval: 1m
    input_series:
      - {series: 'requorum_problem{cluster="dcs",name="quorum",severity="unknown",instance="a"}', values: '_x5 1x30'}
      - {series: 'requorum_cluster_healthy_voters{cluster="dcs",instance="a"}', values: '3x5 0x30'}
    alert_rule_test:
      - {eval_time: 5m, alertname: RequorumQuorumUnknown, exp_alerts: []}
      - {eval_time: 30m, alertname: RequorumQuorumLost, exp_alerts: []}
      - {eval_time: 30m, alertname: RequorumMemberDown, exp_alerts: []}
      - eval_time: 9m
        alertname: RequorumQuorumUnknown
        exp_alerts:
          - exp_labels: {cluster: dcs, page: "true", severity: critical}
            exp_annotations:
              summary: 'dcs: it is unknown whether the cluster serves'
              description: "Its members cannot be asked. They may be destroyed, or well, with only requorum's way to them broken."
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#members-cannot-be-asked'

  - name: one of three members cannot be asked
    interval: 1m
    input_series:
      - {series: 'requorum_problem{cluster="dcs",name="quorum",severity="unknown",instance="a"}', values: '1x30'}
      - {series: 'requorum_cluster_healthy_voters{cluster="dcs",instance="a"}', values: '2x30'}
      - {series: 'requorum_cluster_voters{cluster="dcs",instance="a"}', values: '3x30'}
    alert_rule_test:
      - {eval_time: 20m, alertname: RequorumQuorumUnknown, exp_alerts: []}
      - eval_time: 20m
        alertname: RequorumMemberDown
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: warning}
            exp_annotations:
              summary: 'dcs: a member does not serve, or cannot be asked'
              description: 'The cluster goes on without it.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-quorum-is-at-risk'

  - name: no leader
    interval: 1m
    input_series:
      - {series: 'requorum_cluster_has_leader{cluster="dcs",instance="a"}', values: '1x5 0x10'}
    alert_rule_test:
      - {eval_time: 5m, alertname: RequorumNoLeader, exp_alerts: []}
      - eval_time: 8m
        alertname: RequorumNoLeader
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: critical}
            exp_annotations:
              summary: 'dcs: no member knows a leader'
              description: 'The cluster takes no writes and answers no linearizable reads.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#there-is-no-leader'

  - name: a member is still down when the quorum returns
    interval: 15s
    input_series:
      - {series: 'requorum_cluster_quorum_margin{cluster="dcs",instance="a"}', values: '-1x20 0x40'}
      - {series: 'requorum_problem{cluster="dcs",name="quorum",severity="critical",instance="a"}', values: '1x23 stale'}
      - {series: 'requorum_problem{cluster="dcs",name="quorum",severity="warning",instance="a"}', values: '_x24 1x40'}
    alert_rule_test:
      - {eval_time: 6m, alertname: RequorumQuorumAtRisk, exp_alerts: []}
      - {eval_time: 9m, alertname: RequorumQuorumAtRisk, exp_alerts: []}

  - name: lost redundancy is a warning, and critical after an hour
    interval: 1m
    input_series:
      - {series: 'requorum_cluster_quorum_margin{cluster="dcs",instance="a"}', values: '0x80'}
      - {series: 'requorum_problem{cluster="dcs",name="quorum",severity="warning",instance="a"}', values: '_x5 1x54 stale'}
      - {series: 'requorum_problem{cluster="dcs",name="quorum",severity="critical",instance="a"}', values: '_x60 1x20'}
    alert_rule_test:
      - {eval_time: 10m, alertname: RequorumMemberDown, exp_alerts: []}
      - eval_time: 59m
        alertname: RequorumMemberDown
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: warning}
            exp_annotations:
              summary: 'dcs: a member does not serve, or cannot be asked'
              description: 'The cluster goes on without it.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-quorum-is-at-risk'
      - {eval_time: 59m, alertname: RequorumQuorumAtRisk, exp_alerts: []}
      - {eval_time: 63m, alertname: RequorumMemberDown, exp_alerts: []}
      - eval_time: 63m
        alertname: RequorumQuorumAtRisk
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: critical}
            exp_annotations:
              summary: 'dcs: one more failed member stops the cluster'
              description: 'For an hour, all voting members that are left have been needed for the quorum.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-quorum-is-at-risk'

  - name: a single member has no margin by design
    interval: 1m
    input_series:
      - {series: 'requorum_cluster_quorum_margin{cluster="dcs",instance="a"}', values: '0x30'}
      - {series: 'requorum_cluster_voters{cluster="dcs",instance="a"}', values: '1x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: RequorumQuorumAtRisk
        exp_alerts: []

  - name: one of three members reboots during maintenance
    interval: 1m
    input_series:
      - {series: 'requorum_cluster_quorum_margin{cluster="dcs",instance="a"}', values: '0x60'}
      - {series: 'requorum_cluster_voters{cluster="dcs",instance="a"}', values: '3x60'}
      - {series: 'requorum_cluster_healthy_voters{cluster="dcs",instance="a"}', values: '2x60'}
    alert_rule_test:
      - {eval_time: 50m, alertname: RequorumMemberDown, exp_alerts: []}
      - {eval_time: 50m, alertname: RequorumQuorumAtRisk, exp_alerts: []}

  - name: one of five members is down
    interval: 1m
    input_series:
      - {series: 'requorum_cluster_quorum_margin{cluster="dcs",instance="a"}', values: '1x30'}
      - {series: 'requorum_problem{cluster="dcs",name="member_down",severity="warning",instance="a"}', values: '_x5 1x30'}
    alert_rule_test:
      - {eval_time: 14m, alertname: RequorumMemberDown, exp_alerts: []}
      - eval_time: 16m
        alertname: RequorumMemberDown
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: warning}
            exp_annotations:
              summary: 'dcs: a member does not serve, or cannot be asked'
              description: 'The cluster goes on without it.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-quorum-is-at-risk'

  - name: NOSPACE
    interval: 1m
    input_series:
      - {series: 'requorum_cluster_alarm{cluster="dcs",type="NOSPACE",instance="a"}', values: '0x5 1x10'}
    alert_rule_test:
      - {eval_time: 4m, alertname: RequorumNoSpace, exp_alerts: []}
      - eval_time: 7m
        alertname: RequorumNoSpace
        exp_alerts:
          - exp_labels: {cluster: dcs, page: "true", severity: critical}
            exp_annotations:
              summary: 'dcs: NOSPACE, the cluster takes no writes'
              description: 'The database has reached its quota. Run requorum repair.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#nospace'

  - name: CORRUPT
    interval: 1m
    input_series:
      - {series: 'requorum_cluster_alarm{cluster="dcs",type="CORRUPT",instance="a"}', values: '0x5 1x10'}
    alert_rule_test:
      - {eval_time: 4m, alertname: RequorumCorrupt, exp_alerts: []}
      - eval_time: 7m
        alertname: RequorumCorrupt
        exp_alerts:
          - exp_labels: {cluster: dcs, page: "true", severity: critical}
            exp_annotations:
              summary: 'dcs: CORRUPT, members hold different data'
              description: 'Nobody knows whose data is right. Do not disarm the alarm by hand. Run requorum repair.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#corrupt'

  - name: members have different data
    interval: 1m
    input_series:
      - {series: 'requorum_problem{cluster="dcs",name="diverged",severity="critical",instance="a"}', values: '_x5 1x10'}
    alert_rule_test:
      - {eval_time: 4m, alertname: RequorumMembersDiverged, exp_alerts: []}
      - eval_time: 7m
        alertname: RequorumMembersDiverged
        exp_alerts:
          - exp_labels: {cluster: dcs, page: "true", severity: critical}
            exp_annotations:
              summary: 'dcs: members have different data'
              description: 'Run requorum repair.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#members-have-different-data'

  - name: the cluster lacks what its latest backup has
    interval: 1m
    input_series:
      - {series: 'requorum_problem{cluster="dcs",name="went_back",severity="critical",instance="a"}', values: '_x5 1x10'}
    alert_rule_test:
      - {eval_time: 4m, alertname: RequorumClusterWentBack, exp_alerts: []}
      - eval_time: 7m
        alertname: RequorumClusterWentBack
        exp_alerts:
          - exp_labels: {cluster: dcs, page: "true", severity: critical}
            exp_annotations:
              summary: 'dcs: the cluster lacks writes that its backups have'
              description: 'It may have been started empty, or restored while a store was away. FIRST, if the last primary of Patroni is away or was replaced, stop Patroni and PostgreSQL there, and copy its data directory. Then run requorum repair.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-cluster-went-back'

  - name: missed writes page once the cluster is known to lack them
    interval: 1m
    input_series:
      - {series: 'requorum_problem{cluster="dcs",name="missing_writes",severity="warning",instance="a"}', values: '1x4 stale'}
      - {series: 'requorum_problem{cluster="dcs",name="missing_writes",severity="critical",instance="a"}', values: '_x5 1x10'}
    alert_rule_test:
      - {eval_time: 4m, alertname: RequorumClusterWentBack, exp_alerts: []}
      - {eval_time: 7m, alertname: RequorumRestoreUnproven, exp_alerts: []}
      - eval_time: 7m
        alertname: RequorumClusterWentBack
        exp_alerts:
          - exp_labels: {cluster: dcs, page: "true", severity: critical}
            exp_annotations:
              summary: 'dcs: the cluster lacks writes that its backups have'
              description: 'It may have been started empty, or restored while a store was away. FIRST, if the last primary of Patroni is away or was replaced, stop Patroni and PostgreSQL there, and copy its data directory. Then run requorum repair.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-cluster-went-back'

  - name: backups were tampered with
    interval: 1m
    input_series:
      - {series: 'requorum_problem{cluster="dcs",name="tampered",severity="critical",instance="a"}', values: '_x5 1x10'}
    alert_rule_test:
      - {eval_time: 4m, alertname: RequorumBackupsTampered, exp_alerts: []}
      - eval_time: 7m
        alertname: RequorumBackupsTampered
        exp_alerts:
          - exp_labels: {cluster: dcs, page: "true", severity: critical}
            exp_annotations:
              summary: 'dcs: backups were hidden, replaced, planted or removed'
              description: 'Someone else may have the keys of a store, or a cloned machine writes to it. requorum check names the backups or the machines.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#backups-were-tampered-with'

  - name: two writers
    interval: 1m
    input_series:
      - {series: 'requorum_problem{cluster="dcs",name="two_writers",severity="critical",instance="a"}', values: '_x5 1x10'}
    alert_rule_test:
      - {eval_time: 4m, alertname: RequorumBackupsTampered, exp_alerts: []}
      - eval_time: 7m
        alertname: RequorumBackupsTampered
        exp_alerts:
          - exp_labels: {cluster: dcs, page: "true", severity: critical}
            exp_annotations:
              summary: 'dcs: backups were hidden, replaced, planted or removed'
              description: 'Someone else may have the keys of a store, or a cloned machine writes to it. requorum check names the backups or the machines.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#backups-were-tampered-with'

  - name: near the quota
    interval: 1m
    input_series:
      - {series: 'requorum_member_database_bytes{cluster="dcs",endpoint="http://1",instance="a"}', values: '800x30'}
      - {series: 'requorum_member_database_quota_bytes{cluster="dcs",endpoint="http://1",instance="a"}', values: '1000x30'}
      - {series: 'requorum_problem{cluster="dcs",name="database_size",severity="warning",instance="a"}', values: '1x30'}
    alert_rule_test:
      - {eval_time: 14m, alertname: RequorumDatabaseNearQuota, exp_alerts: []}
      - eval_time: 16m
        alertname: RequorumDatabaseNearQuota
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: warning}
            exp_annotations:
              summary: 'dcs: the database has reached 80% of its quota'
              description: 'At 100 % the cluster takes no writes. requorum show --sizes shows what fills it.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-database-is-near-its-quota'

  - name: at the quota
    interval: 1m
    input_series:
      - {series: 'requorum_member_database_bytes{cluster="dcs",endpoint="http://1",instance="a"}', values: '950x30'}
      - {series: 'requorum_member_database_quota_bytes{cluster="dcs",endpoint="http://1",instance="a"}', values: '1000x30'}
      - {series: 'requorum_problem{cluster="dcs",name="database_size",severity="critical",instance="a"}', values: '1x30'}
    alert_rule_test:
      - {eval_time: 4m, alertname: RequorumDatabaseAtQuota, exp_alerts: []}
      - eval_time: 6m
        alertname: RequorumDatabaseAtQuota
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: critical}
            exp_annotations:
              summary: 'dcs: the database has reached 95% of its quota'
              description: 'At 100 % the cluster takes no writes. requorum show --sizes shows what fills it.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#the-database-is-near-its-quota'

  - name: a member's certificate ends in twenty days
    interval: 1m
    input_series:
      - {series: 'requorum_member_certificate_expiry_timestamp_seconds{cluster="dcs",endpoint="http://1",instance="a"}', values: '1731600x90'}
      - {series: 'requorum_client_certificate_expiry_timestamp_seconds{cluster="dcs",instance="a"}', values: '9000000x90'}
      - {series: 'requorum_problem{cluster="dcs",name="certificate",severity="warning",instance="a"}', values: '1x90'}
    alert_rule_test:
      - {eval_time: 58m, alertname: RequorumCertificateExpiring, exp_alerts: []}
      - eval_time: 60m
        alertname: RequorumCertificateExpiring
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: warning}
            exp_annotations:
              summary: 'dcs: a certificate expires in 20d 0h 0m 0s'
              description: 'A member''s or the one that requorum presents.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-certificate-expires'

  - name: our own certificate ends in two days
    interval: 1m
    input_series:
      - {series: 'requorum_member_certificate_expiry_timestamp_seconds{cluster="dcs",endpoint="http://1",instance="a"}', values: '9000000x10'}
      - {series: 'requorum_client_certificate_expiry_timestamp_seconds{cluster="dcs",instance="a"}', values: '173100x10'}
      - {series: 'requorum_problem{cluster="dcs",name="certificate",severity="critical",instance="a"}', values: '1x10'}
    alert_rule_test:
      - eval_time: 5m
        alertname: RequorumCertificateExpiringNow
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: critical}
            exp_annotations:
              summary: 'dcs: a certificate expires in 2d 0h 0m 0s'
              description: 'A member''s or the one that requorum presents.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-certificate-expires'

  - name: a cluster is not looked at any more
    interval: 1m
    input_series:
      - {series: 'requorum_cluster_observed_timestamp_seconds{cluster="dcs",instance="a"}', values: '0x20'}
    alert_rule_test:
      - {eval_time: 5m, alertname: RequorumNotWatched, exp_alerts: []}
      - eval_time: 8m
        alertname: RequorumNotWatched
        exp_alerts:
          - exp_labels: {cluster: dcs, severity: warning}
            exp_annotations:
              summary: 'dcs: not looked at for 8m 0s'
              description: 'The service answers, but does not observe this cluster any more.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#a-cluster-is-not-watched'

  - name: other problems
    interval: 1m
    input_series:
      - {series: 'requorum_problem{cluster="dcs",name="clock_skew",severity="warning",instance="a"}', values: '1x20'}
    alert_rule_test:
      - {eval_time: 4m, alertname: RequorumProblem, exp_alerts: []}
      - eval_time: 6m
        alertname: RequorumProblem
        exp_alerts:
          - exp_labels: {cluster: dcs, name: clock_skew, severity: warning}
            exp_annotations:
              summary: 'dcs: clock_skew'
              description: 'requorum check says what was found and what to try.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#other-problems'

  - name: every replica waits for another
    interval: 1m
    input_series:
      - {series: 'requorum_election_role{cluster="dcs",role="leader",instance="a"}', values: '1x5 0x20'}
      - {series: 'requorum_election_role{cluster="dcs",role="orphan",instance="a"}', values: '0x25'}
      - {series: 'requorum_election_role{cluster="dcs",role="follower",instance="a"}', values: '0x5 1x20'}
    alert_rule_test:
      - {eval_time: 9m, alertname: RequorumNoReplicaLeads, exp_alerts: []}
      - eval_time: 12m
        alertname: RequorumNoReplicaLeads
        exp_alerts:
          - exp_labels: {cluster: dcs, page: "true", severity: critical}
            exp_annotations:
              summary: 'dcs: no replica works for this cluster'
              description: 'All of them wait for another one to do it.'
              runbook_url: 'https://github.com/requorum/requorum/blob/main/docs/alerts.md#no-replica-works-for-a-cluster'
