---
- name: Check whether this host is a node
  ansible.builtin.stat:
    path: /var/lib/lockkeeper/identity
  register: lockkeeper_identity

- name: Write secrets
  ansible.builtin.copy:
    content: "{{ item.value }}\n"
    dest: "/etc/lockkeeper/secrets/{{ item.key }}"
    mode: "0600"
  loop: "{{ lockkeeper_secrets | dict2items }}"
  loop_control:
    label: "{{ item.key }}"
  no_log: true

- name: Write agent.toml
  ansible.builtin.template:
    src: agent.toml.j2
    dest: /etc/lockkeeper/agent.toml
    mode: "0644"
  notify: Restart the agent

- name: Put the boot guard before the application's start
  ansible.builtin.command:
    argv: [lockkeeper, guard, enable, "{{ lockkeeper_unit }}"]
  environment:
    PATH: /usr/local/bin:/usr/bin:/bin
  register: lockkeeper_guard
  changed_when: "'already runs' not in lockkeeper_guard.stderr"
  when: lockkeeper_unit | length > 0

- name: Apply the new configuration
  ansible.builtin.meta: flush_handlers
