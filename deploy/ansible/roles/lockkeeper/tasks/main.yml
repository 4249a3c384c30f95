---
- name: Validate the variables
  ansible.builtin.assert:
    that:
      - lockkeeper_cluster | length > 0
      - lockkeeper_isolation.allow | length > 0
    fail_msg: lockkeeper_cluster needs a name, and lockkeeper_isolation.allow the address from which you administer these hosts
    quiet: true

- name: Install
  ansible.builtin.import_tasks: install.yml

- name: Configure
  ansible.builtin.import_tasks: configure.yml

- name: Initialise the cluster or join it
  ansible.builtin.import_tasks: enrol.yml

- name: Create operators
  ansible.builtin.include_tasks: people.yml
  when: inventory_hostname == lockkeeper_home

- name: Fetch keys
  ansible.builtin.include_tasks: fetch.yml
  when: inventory_hostname == lockkeeper_home

- name: Check the cluster
  ansible.builtin.include_tasks: check.yml
  when: inventory_hostname == lockkeeper_home
