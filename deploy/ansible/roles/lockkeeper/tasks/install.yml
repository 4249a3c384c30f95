---
# What is installed is never replaced by another build: agents are updated one after another (docs/how-to/updating.md).
- name: Look for Lockkeeper # noqa: command-instead-of-shell
  ansible.builtin.shell: command -v lockkeeper
  register: lockkeeper_installed
  changed_when: false
  failed_when: false

- name: Install the package
  when: lockkeeper_installed.rc != 0 and lockkeeper_package | length > 0
  block:
    - name: Copy it
      ansible.builtin.copy:
        src: "{{ lockkeeper_package }}"
        dest: "/var/cache/{{ lockkeeper_package | basename }}"
        mode: "0644"
    # The module would first install a library for itself, also where the package needs nothing from elsewhere.
    - name: Install it with apt # noqa: command-instead-of-module
      ansible.builtin.command: apt-get -q -y install /var/cache/{{ lockkeeper_package | basename | quote }}
      environment:
        DEBIAN_FRONTEND: noninteractive
      changed_when: true
      when: lockkeeper_package is search('\.deb$')
    - name: Install it with dnf
      ansible.builtin.dnf:
        name: "/var/cache/{{ lockkeeper_package | basename }}"
        disable_gpg_check: true
      when: lockkeeper_package is search('\.rpm$')
    - name: Remove the copy
      ansible.builtin.file:
        path: "/var/cache/{{ lockkeeper_package | basename }}"
        state: absent

- name: Install the program
  when: lockkeeper_installed.rc != 0 and lockkeeper_package | length == 0
  block:
    - name: Copy the unit
      ansible.builtin.copy:
        src: "{{ role_path }}/../../../sample/lockkeeper.service"
        dest: /etc/systemd/system/lockkeeper.service
        mode: "0644"
      notify: Load units
    - name: Copy the program
      ansible.builtin.copy:
        src: "{{ lockkeeper_program }}"
        dest: /usr/local/bin/lockkeeper
        mode: "0755"
    - name: Make the group that may use the agent's socket
      ansible.builtin.group:
        name: lockkeeper
        system: true
    - name: Make the directories
      ansible.builtin.file:
        path: "{{ item.path }}"
        state: directory
        mode: "{{ item.mode }}"
      loop:
        - { path: /etc/lockkeeper, mode: "0755" }
        - { path: /etc/lockkeeper/secrets, mode: "0700" }
