rule_files: [alerts.yaml]
evaluation_interval: 15s
tests:
  - interval: 15s
    input_series:
      - {series: 'kintsugi_space_served{job="kintsugi",space="default",instance="1"}', values: '1 0x80'}
      - {series: 'kintsugi_health{job="kintsugi",instance="1"}', values: '0 2x80'}
    alert_rule_test:
      - {eval_time: 14m, alertname: KintsugiNotHealthy, exp_alerts: []}
      - eval_time: 16m
        alertname: KintsugiNotHealthy
        exp_alerts:
          - exp_labels: {job: kintsugi, severity: ticket}
            exp_annotations: {summary: "kintsugi is not healthy. Run kintsugi status."}
      - {eval_time: 15s, alertname: KintsugiWritesStopped, exp_alerts: []}
      - eval_time: 60s
        alertname: KintsugiWritesStopped
        exp_alerts:
          - exp_labels: {job: kintsugi, space: default, severity: page}
            exp_annotations: {summary: "kintsugi: no node serves default. The console says what to do."}
  # A killed leader that is replaced in milliseconds wakes nobody.
  - interval: 15s
    input_series:
      - {series: 'kintsugi_failures_tolerated{job="kintsugi",space="default",instance="1"}', values: '1 0x6 1x20'}
      - {series: 'kintsugi_space_served{job="kintsugi",space="default",instance="1"}', values: '1 0 1x20'}
    alert_rule_test:
      - {eval_time: 90s, alertname: KintsugiWritesStopped, exp_alerts: []}
      - {eval_time: 90s, alertname: KintsugiNoNodeToSpare, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'kintsugi_findings{job="kintsugi",instance="1",topic="backup-age"}', values: '0x120 1x20'}
      - {series: 'kintsugi_findings{job="kintsugi",instance="1",topic="address"}', values: '0 1 0 1x5'}
    alert_rule_test:
      - {eval_time: 1m, alertname: KintsugiFloatingAddressFails, exp_alerts: []}
      - eval_time: 4m
        alertname: KintsugiFloatingAddressFails
        exp_alerts:
          - exp_labels: {job: kintsugi, severity: page}
            exp_annotations: {summary: "kintsugi: no host holds the floating address, or several do. Run kintsugi status."}
      - {eval_time: 119m, alertname: KintsugiBackupTooOld, exp_alerts: []}
      - eval_time: 135m
        alertname: KintsugiBackupTooOld
        exp_alerts:
          - exp_labels: {job: kintsugi, severity: page}
            exp_annotations: {summary: "kintsugi: the last good backup is older than two intervals."}
  - interval: 1m
    input_series:
      - {series: 'kintsugi_unknown_losses{job="kintsugi",instance="1"}', values: '0 1 0x30'}
      - {series: 'kintsugi_postgres_wal_lost_bytes{job="kintsugi",space="shop",instance="1"}', values: '0x4 512x30'}
    alert_rule_test:
      - eval_time: 1m
        alertname: KintsugiWritesLost
        exp_alerts: &lost
          - exp_labels: {job: kintsugi, severity: page}
            exp_annotations: {summary: "kintsugi: writes were lost, or may have been. Run kintsugi incidents."}
      - {eval_time: 3m, alertname: KintsugiWritesLost, exp_alerts: []}
      - {eval_time: 6m, alertname: KintsugiWritesLost, exp_alerts: *lost}
      - {eval_time: 30m, alertname: KintsugiWritesLost, exp_alerts: []}
