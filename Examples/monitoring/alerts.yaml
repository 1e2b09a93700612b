# Prometheus alert rules. Give each cluster a scrape job whose name starts with "kintsugi".
# The nodes judge what is wrong, in kintsugi_findings. Only the rules that warn ahead have thresholds of their own.
groups:
  - name: kintsugi
    rules:
      - alert: KintsugiWritesStopped
        expr: max by (job, space) (kintsugi_space_served) == 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.job }}: no node serves {{ $labels.space }}. The console says what to do."
      - alert: KintsugiFloatingAddressFails
        expr: min by (job) (kintsugi_findings{topic="address"}) > 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.job }}: no host holds the floating address, or several do. Run kintsugi status."
      - alert: KintsugiClientsRefused
        expr: max by (job) (kintsugi_findings{topic="clients"}) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }}: a node keeps refusing clients. Run kintsugi status."
      - alert: KintsugiNotHealthy
        expr: min by (job) (kintsugi_health) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }} is not healthy. Run kintsugi status."
      - alert: KintsugiNoNodeAnswers
        expr: max by (job) (up{job=~"kintsugi.*"}) == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.job }}: no node answers."
      - alert: KintsugiWritesLost
        expr: >-
          max by (job) (increase(kintsugi_writes_lost_total[10m])) > 0
          or max by (job) (delta(kintsugi_postgres_wal_lost_bytes[10m])) > 0
          or max by (job) (kintsugi_unknown_losses) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.job }}: writes were lost, or may have been. Run kintsugi incidents."
      - alert: KintsugiWritesQuarantined
        expr: max by (job) (kintsugi_findings{topic="quarantine"}) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }}: lost writes await a replay or a drop. Run kintsugi quarantine list."
      - alert: KintsugiNodeNotReady
        expr: kintsugi_ready == 0 or up{job=~"kintsugi.*"} == 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is not serving clients."
      - alert: KintsugiNoNodeToSpare
        expr: max by (job, space) (kintsugi_failures_tolerated) == 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }}: one more failure would stop {{ $labels.space }}."
      - alert: KintsugiDiskFillsUp
        expr: predict_linear(kintsugi_disk_free_bytes[6h], 86400) < 0 and kintsugi_disk_free_bytes < 0.5 * kintsugi_disk_size_bytes
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the disk will be full within a day."
      - alert: KintsugiMemoryNearLimit
        expr: kintsugi_memory_pinned_bytes > 0.75 * kintsugi_memory_limit_bytes
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is close to max-memory, where it refuses writes that add data."
      - alert: KintsugiQuotaAlmostFull
        expr: max by (job, space) (kintsugi_quota_pinned_bytes / kintsugi_quota_bytes) > 0.9
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.space }} is close to its quota, where it refuses writes that add data."
      - alert: KintsugiCorruptionNotRepaired
        expr: max by (job) (kintsugi_findings{topic="corruption"}) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }}: a node cannot repair corrupt data. Run kintsugi scrub."
      - alert: KintsugiScrubOverdue
        expr: kintsugi_unverified_seconds > 1.5 * (kintsugi_scrub_interval_seconds > 0)
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has not verified its data within scrub.interval."
      - alert: KintsugiCertificateNotRenewed
        expr: max by (job) (kintsugi_findings{topic="certificates"}) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }}: a certificate is unusable, or expires soon. Run kintsugi status."
      - alert: KintsugiBackupFailing
        expr: max by (job) (kintsugi_findings{topic="backups"}) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }}: scheduled backups fail. Run kintsugi backup status."
      - alert: KintsugiArchiveFailing
        expr: max by (job) (kintsugi_findings{topic="archive"}) > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.job }}: recent writes are not archived. Run kintsugi backup status."
      - alert: KintsugiBackupTooOld
        expr: min by (job) (kintsugi_findings{topic="backup-age"}) > 0
        for: 10m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.job }}: the last good backup is older than two intervals."
