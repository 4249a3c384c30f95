---
# Whoever is a node speaks for the group. Only where nobody is one a cluster is founded, by the first host.
- name: Choose the host that runs cluster commands
  ansible.builtin.set_fact:
    lockkeeper_home: "{{ (lockkeeper_nodes + ansible_play_hosts_all) | first }}"
  vars:
    lockkeeper_nodes: >-
      {{ ansible_play_hosts_all | map('extract', hostvars)
         | selectattr('lockkeeper_identity.stat.exists') | map(attribute='inventory_hostname') }}

- name: Initialise the cluster
  ansible.builtin.shell: |
    set -eu
    # Without an identity nobody has used what an earlier try left.
    rm -rf /var/lib/lockkeeper-setup/founding
    install -d -m 0700 /var/lib/lockkeeper-setup /var/lib/lockkeeper-setup/founding
    cd /var/lib/lockkeeper-setup/founding
    lockkeeper --contexts . init --cluster {{ lockkeeper_cluster | quote }} --name {{ lockkeeper_name | quote }}
  args:
    creates: /var/lib/lockkeeper/identity
  when: inventory_hostname == lockkeeper_home

- name: Start the agent that runs cluster commands
  ansible.builtin.include_tasks: start.yml
  when: inventory_hostname == lockkeeper_home

- name: Apply the cluster file
  ansible.builtin.include_tasks: cluster_file.yml
  when: inventory_hostname == lockkeeper_home and lockkeeper_cluster_file | length > 0

- name: Join
  when: inventory_hostname != lockkeeper_home and not lockkeeper_identity.stat.exists
  block:
    - name: Make a token that lets this host join once
      ansible.builtin.command: lockkeeper token create {{ lockkeeper_name | quote }}
      delegate_to: "{{ lockkeeper_home }}"
      register: lockkeeper_token
      changed_when: true
      no_log: true
    - name: Join the cluster
      ansible.builtin.command:
        cmd: lockkeeper join --token-file -
        stdin: "{{ lockkeeper_token.stdout }}"
        creates: /var/lib/lockkeeper/identity

- name: Start the other agents
  ansible.builtin.include_tasks: start.yml
  when: inventory_hostname != lockkeeper_home
