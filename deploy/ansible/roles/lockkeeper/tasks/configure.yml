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
  vars:
    lockkeeper_new: "{{ (lockkeeper_package | length > 0) | ternary('/usr/bin/lockkeeper', '/usr/local/bin/lockkeeper') }}"
    lockkeeper_path: "{{ lockkeeper_installed.stdout | default(lockkeeper_new, true) }}"
  when: lockkeeper_unit | length > 0
  block:
    - name: Make the unit's directory
      ansible.builtin.file:
        path: "/etc/systemd/system/{{ lockkeeper_unit | regex_replace('\\.service$', '') }}.service.d"
        state: directory
        mode: "0755"
    - name: Write the drop-in
      ansible.builtin.copy:
        content: "{{ lookup('ansible.builtin.file', role_path + '/../../../sample/app.service.d/lockkeeper.conf')
          | replace('/usr/local/bin/lockkeeper', lockkeeper_path) }}\n"
        dest: "/etc/systemd/system/{{ lockkeeper_unit | regex_replace('\\.service$', '') }}.service.d/lockkeeper.conf"
        mode: "0644"
      notify: Load units

- name: Apply the new configuration
  ansible.builtin.meta: flush_handlers
