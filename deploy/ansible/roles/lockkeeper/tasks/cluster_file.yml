---
# Another one in force was put there by somebody, and plans may rest on it: it stays.
- name: Read the current cluster file
  ansible.builtin.command: lockkeeper cluster show --json
  register: lockkeeper_in_force
  changed_when: false

- name: Apply the cluster file
  when: (lockkeeper_in_force.stdout | from_json).version == 0
  block:
    - name: Copy its profile
      ansible.builtin.copy:
        src: "{{ lockkeeper_profile_file }}"
        dest: /etc/lockkeeper/profile.toml
        mode: "0644"
      when: lockkeeper_profile_file | length > 0
    - name: Apply it
      ansible.builtin.command:
        cmd: lockkeeper cluster apply - {{ (lockkeeper_profile_file | length > 0) | ternary('--profile /etc/lockkeeper/profile.toml', '') }}
        stdin: "{{ lookup('ansible.builtin.file', lockkeeper_cluster_file) }}"
      changed_when: true
