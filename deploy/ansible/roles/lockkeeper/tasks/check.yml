---
- name: Run lockkeeper doctor
  ansible.builtin.command: lockkeeper doctor
  register: lockkeeper_diagnosis
  changed_when: false
  failed_when: lockkeeper_diagnosis.rc not in [0, 2]

- name: Show it
  ansible.builtin.debug:
    var: lockkeeper_diagnosis.stdout_lines
