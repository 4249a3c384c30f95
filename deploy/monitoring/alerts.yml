# Alert rules for Prometheus. `promtool test rules alerts-test.yml` tries each of them.
groups:
  - name: lockkeeper
    rules:
      - alert: LockkeeperNoQuorum
        expr: max by (job) (lockkeeper_raft_quorum) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No agent has a quorum
          description: Rollouts cannot continue until a majority of voters is back. `lockkeeper doctor` on any host says who is missing.
      - alert: LockkeeperHalted
        expr: max by (job) (lockkeeper_rollout_state{state="halted"}) == 1
        labels: { severity: critical }
        annotations:
          summary: A rollout has halted and needs an operator
          description: "`lockkeeper status --why` says what happened and what to do."
      - alert: LockkeeperOutageLong
        expr: >
          max by (job) (lockkeeper_outage_seconds) > 3600
          and on (job) max by (job) (lockkeeper_rollout_state{state=~"running|paused|halted|aborting|restoring"}) == 1
        labels: { severity: warning }
        annotations:
          summary: The outage has lasted more than an hour
          description: Adjust this threshold to your expected downtime. `lockkeeper status` shows what is under way.
      - alert: LockkeeperOwed
        expr: >
          max by (job) (lockkeeper_owed) > 0
          unless on (job) max by (job) (lockkeeper_rollout_state{state=~"running|aborting|restoring"}) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} temporary changes were not reverted"
          description: "`lockkeeper changes` names them: a server may still be out of its balancer."
      - alert: LockkeeperAgentSilent
        expr: max by (job, member) (lockkeeper_member_silence_milliseconds) > 60000
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The agent of {{ $labels.member }} is unreachable
          description: Its host is off, cut off, or the agent does not run. No rollout can use this member.
      - alert: LockkeeperSiteChanged
        expr: max by (job, subject, code) (lockkeeper_site_change) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A change to {{ $labels.subject }} would make the next restart or upgrade fail
          description: "`lockkeeper doctor` shows it; `lockkeeper explain {{ $labels.code }}` has the remedy."
      - alert: LockkeeperCertificateEnds
        expr: min by (job, member) (lockkeeper_certificate_left_seconds) < 7 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The certificate of {{ $labels.member }} expires in less than a week
          description: Agents renew by themselves; the log of this one says why it could not (LK4351 to LK4356).
