---
- name: Start the agent, now and at each boot
  ansible.builtin.systemd_service:
    name: lockkeeper
    enabled: true
    state: started

- name: Wait until it is connected to the group
  ansible.builtin.command: lockkeeper members --linearizable
  register: lockkeeper_answer
  until: lockkeeper_answer.rc == 0
  retries: 60
  delay: 1
  changed_when: false
