# promtool test rules alerts_test.yml
# Each alert fires for what is called "bad", and for nothing else.
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series: []
    alert_rule_test:
      - alertname: LatticeNoLeader
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "Lattice has no leader, or no brain can be scraped"
              description: "Apps keep running, but nothing is replaced or changed. Run 'ltc brains'."

  - interval: 1m
    input_series:
      - {series: 'lattice_brains_have_leader{instance="a"}', values: 0+0x30}
      - {series: 'lattice_brains_have_leader{instance="b"}', values: 0+0x30}
    alert_rule_test:
      - alertname: LatticeNoLeader
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "Lattice has no leader, or no brain can be scraped"
              description: "Apps keep running, but nothing is replaced or changed. Run 'ltc brains'."

  - interval: 1m
    input_series:
      - {series: 'lattice_brain_healthy{brain="bad"}', values: 0+0x30}
      - {series: 'lattice_brain_healthy{brain="good"}', values: 1+0x30}
    alert_rule_test:
      - alertname: LatticeBrainUnhealthy
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, brain: bad}
            exp_annotations:
              summary: "The brain bad is not healthy"
              description: "Run 'ltc explain bad'."

  - interval: 1m
    input_series:
      - {series: 'lattice_cell_up{cell="bad"}', values: 0+0x30}
      - {series: 'lattice_cell_up{cell="good"}', values: 1+0x30}
      - {series: 'lattice_cell_up{cell="drained"}', values: 0+0x30}
      - {series: 'lattice_cell_draining{cell="drained"}', values: 1+0x30}
      - {series: 'lattice_cell_draining{cell="bad"}', values: 0+0x30}
    alert_rule_test:
      - alertname: LatticeCellDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, cell: bad}
            exp_annotations:
              summary: "The cell bad is down"
              description: "Run 'ltc explain bad'."

  - interval: 1m
    input_series:
      - {series: 'lattice_cell_disk_free_bytes{cell="bad"}', values: 5+0x30}
      - {series: 'lattice_cell_disk_free_bytes{cell="good"}', values: 20+0x30}
      - {series: 'lattice_cell_disk_size_bytes{cell="bad"}', values: 100+0x30}
      - {series: 'lattice_cell_disk_size_bytes{cell="good"}', values: 100+0x30}
    alert_rule_test:
      - alertname: LatticeCellDiskNearlyFull
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cell: bad}
            exp_annotations:
              summary: "The disk of bad is nearly full"
              description: "Run 'ltc doctor'."

  - interval: 1m
    input_series:
      - {series: 'lattice_cell_memory_used_bytes{cell="bad"}', values: 97+0x30}
      - {series: 'lattice_cell_memory_used_bytes{cell="good"}', values: 80+0x30}
      - {series: 'lattice_cell_memory_size_bytes{cell="bad"}', values: 100+0x30}
      - {series: 'lattice_cell_memory_size_bytes{cell="good"}', values: 100+0x30}
    alert_rule_test:
      - alertname: LatticeCellMemoryNearlyFull
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cell: bad}
            exp_annotations:
              summary: "The memory of bad is nearly full"
              description: "Run 'ltc explain bad'."

  - interval: 1m
    input_series:
      - {series: 'lattice_app_instances_ready{app="bad"}', values: 0+0x30}
      - {series: 'lattice_app_instances_ready{app="good"}', values: 0+0x30}
      - {series: 'lattice_app_instances_desired{app="bad"}', values: 2+0x30}
      - {series: 'lattice_app_instances_desired{app="good"}', values: 0+0x30}
    alert_rule_test:
      - alertname: LatticeAppDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, app: bad}
            exp_annotations:
              summary: "bad is down"
              description: "Run 'ltc explain bad'."

  - interval: 1m
    input_series:
      - {series: 'lattice_app_instances_ready{app="bad"}', values: 1+0x30}
      - {series: 'lattice_app_instances_ready{app="good"}', values: 2+0x30}
      - {series: 'lattice_app_instances_desired{app="bad"}', values: 2+0x30}
      - {series: 'lattice_app_instances_desired{app="good"}', values: 2+0x30}
      - {series: 'lattice_app_instances_ready{app="down"}', values: 0+0x30}
      - {series: 'lattice_app_instances_desired{app="down"}', values: 2+0x30}
    alert_rule_test:
      - alertname: LatticeAppDegraded
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, app: bad}
            exp_annotations:
              summary: "bad has too few instances"
              description: "Run 'ltc explain bad'."

  - interval: 1m
    input_series:
      - {series: 'lattice_app_crashes{app="bad"}', values: 0+1x30}
      - {series: 'lattice_app_crashes{app="good"}', values: 4+0x30}
    alert_rule_test:
      - alertname: LatticeAppCrashLoop
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, app: bad}
            exp_annotations:
              summary: "bad keeps crashing"
              description: "Run 'ltc explain bad'."

  - interval: 1m
    input_series:
      - {series: 'lattice_app_instance_memory_max_bytes{app="bad"}', values: 97+0x30}
      - {series: 'lattice_app_instance_memory_max_bytes{app="good"}', values: 80+0x30}
      - {series: 'lattice_app_instance_memory_limit_bytes{app="bad"}', values: 100+0x30}
      - {series: 'lattice_app_instance_memory_limit_bytes{app="good"}', values: 100+0x30}
    alert_rule_test:
      - alertname: LatticeAppMemoryNearlyFull
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, app: bad}
            exp_annotations:
              summary: "bad is close to its memory limit"
              description: "Run 'ltc status bad'."

  - interval: 1m
    input_series:
      - {series: 'lattice_app_update_failed{app="bad"}', values: 1+0x30}
      - {series: 'lattice_app_update_failed{app="good"}', values: 0+0x30}
    alert_rule_test:
      - alertname: LatticeAppUpdateFailed
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, app: bad}
            exp_annotations:
              summary: "The update of bad has failed"
              description: "Run 'ltc explain bad'."

  - interval: 1m
    input_series:
      - {series: 'lattice_router_requests_total{app="bad",code="5xx"}', values: 0+10x30}
      - {series: 'lattice_router_requests_total{app="good",code="5xx"}', values: 0+1x30}
      - {series: 'lattice_router_requests_total{app="bad",code="2xx"}', values: 0+90x30}
      - {series: 'lattice_router_requests_total{app="good",code="2xx"}', values: 0+99x30}
    alert_rule_test:
      - alertname: LatticeAppErrors
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, app: bad}
            exp_annotations:
              summary: "More than 5% of the requests to bad fail"
              description: "Run 'ltc logs bad'."

  - interval: 1m
    input_series:
      - {series: 'lattice_volume_bytes{volume="bad"}', values: 95+0x30}
      - {series: 'lattice_volume_bytes{volume="good"}', values: 80+0x30}
      - {series: 'lattice_volume_limit_bytes{volume="bad"}', values: 100+0x30}
      - {series: 'lattice_volume_limit_bytes{volume="good"}', values: 100+0x30}
    alert_rule_test:
      - alertname: LatticeVolumeNearlyFull
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, volume: bad}
            exp_annotations:
              summary: "The volume bad is nearly full"
              description: "Run 'ltc volumes'."

  - interval: 1m
    input_series:
      - {series: 'lattice_volume_problem{volume="bad"}', values: 0+0x30}
      - {series: 'lattice_volume_problem{volume="good"}', values: 0+0x30}
      - {series: 'lattice_volume_copies_missing{volume="bad"}', values: 1+0x30}
    alert_rule_test:
      - alertname: LatticeVolumeProblem
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, volume: bad}
            exp_annotations:
              summary: "The volume bad has a problem, or too few copies"
              description: "Run 'ltc volumes'."

  - interval: 1m
    input_series:
      - {series: 'lattice_volume_copy_age_seconds{volume="bad",copy="c2"}', values: 0+60x30}
      - {series: 'lattice_volume_copy_age_seconds{volume="good",copy="c2"}', values: 5+0x30}
    alert_rule_test:
      - alertname: LatticeVolumeCopyBehind
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, volume: bad, copy: c2}
            exp_annotations:
              summary: "The copy of bad on c2 is behind"
              description: "Run 'ltc volumes'."

  - interval: 1m
    input_series:
      - {series: 'lattice_volume_backup_age_seconds{volume="bad"}', values: 140000+0x30}
      - {series: 'lattice_volume_backup_age_seconds{volume="good"}', values: 80000+0x30}
    alert_rule_test:
      - alertname: LatticeBackupOld
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, volume: bad}
            exp_annotations:
              summary: "The last backup of bad is more than 36 hours old"
              description: "Run 'ltc volume backups'."
