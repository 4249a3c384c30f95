rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - { series: 'lockkeeper_raft_quorum{job="l", instance="n1"}', values: "0x60" }
      - { series: 'lockkeeper_raft_quorum{job="l", instance="n2"}', values: "1x10 0x50" }
      - { series: 'lockkeeper_rollout_state{job="l", instance="n1", state="running"}', values: "1x20 _x40" }
      - { series: 'lockkeeper_rollout_state{job="l", instance="n1", state="halted"}', values: "_x20 1x40" }
      - { series: 'lockkeeper_outage_seconds{job="l", instance="n1"}', values: "3000x20 3700x40" }
      - { series: 'lockkeeper_owed{job="l", instance="n1"}', values: "3x60" }
      - { series: 'lockkeeper_member_silence_milliseconds{job="l", instance="n1", member="n3"}', values: "500x10 90000x50" }
      - { series: 'lockkeeper_certificate_left_seconds{job="l", instance="n1", member="n2"}', values: "500000x120" }
      - { series: 'lockkeeper_site_change{job="l", instance="n1", subject="n2", code="LK8027"}', values: "1x60" }
    alert_rule_test:
      - { eval_time: 9m, alertname: LockkeeperNoQuorum, exp_alerts: [] }
      - eval_time: 13m
        alertname: LockkeeperNoQuorum
        exp_alerts:
          - exp_labels: { severity: critical, job: l }
            exp_annotations:
              summary: No agent has a quorum
              description: Rollouts cannot continue until a majority of voters is back. `lockkeeper doctor` on any host says who is missing.
      - { eval_time: 15m, alertname: LockkeeperHalted, exp_alerts: [] }
      - eval_time: 25m
        alertname: LockkeeperHalted
        exp_alerts:
          - exp_labels: { severity: critical, job: l }
            exp_annotations:
              summary: A rollout has halted and needs an operator
              description: "`lockkeeper status --why` says what happened and what to do."
      - { eval_time: 15m, alertname: LockkeeperOutageLong, exp_alerts: [] }
      - eval_time: 25m
        alertname: LockkeeperOutageLong
        exp_alerts:
          - exp_labels: { severity: warning, job: l }
            exp_annotations:
              summary: The outage has lasted more than an hour
              description: Adjust this threshold to your expected downtime. `lockkeeper status` shows what is under way.
      - { eval_time: 15m, alertname: LockkeeperOwed, exp_alerts: [] }
      - eval_time: 40m
        alertname: LockkeeperOwed
        exp_alerts:
          - exp_labels: { severity: warning, job: l }
            exp_annotations:
              summary: 3 temporary changes were not reverted
              description: "`lockkeeper changes` names them: a server may still be out of its balancer."
      - { eval_time: 9m, alertname: LockkeeperAgentSilent, exp_alerts: [] }
      - eval_time: 15m
        alertname: LockkeeperAgentSilent
        exp_alerts:
          - exp_labels: { severity: warning, job: l, member: n3 }
            exp_annotations:
              summary: The agent of n3 is unreachable
              description: Its host is off, cut off, or the agent does not run. No rollout can use this member.
      - { eval_time: 30m, alertname: LockkeeperCertificateEnds, exp_alerts: [] }
      - eval_time: 70m
        alertname: LockkeeperCertificateEnds
        exp_alerts:
          - exp_labels: { severity: warning, job: l, member: n2 }
            exp_annotations:
              summary: The certificate of n2 expires in less than a week
              description: Agents renew by themselves; the log of this one says why it could not (LK4351 to LK4356).
      - { eval_time: 5m, alertname: LockkeeperSiteChanged, exp_alerts: [] }
      - eval_time: 15m
        alertname: LockkeeperSiteChanged
        exp_alerts:
          - exp_labels: { severity: warning, job: l, subject: n2, code: LK8027 }
            exp_annotations:
              summary: A change to n2 would make the next restart or upgrade fail
              description: "`lockkeeper doctor` shows it; `lockkeeper explain LK8027` has the remedy."
