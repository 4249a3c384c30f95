# A rolling restart as sites write it for Ansible, which the benchmark runs on the balancer's host.
- name: Restart one member after another
  hosts: web
  serial: 1
  module_defaults:
    community.general.haproxy:
      socket: /run/haproxy.sock
      backend: app
      host: "{{ inventory_hostname }}"
      wait: true
      wait_interval: 1
  tasks:
    - name: Take it out
      community.general.haproxy:
        state: disabled
        drain: true
      delegate_to: localhost
    - name: Stop it
      ansible.builtin.systemd:
        name: web
        state: stopped
    - name: Start it
      ansible.builtin.systemd:
        name: web
        state: started
    - name: Wait until it answers
      ansible.builtin.uri:
        url: http://127.0.0.1:8080/
      register: answer
      until: answer.status == 200
      retries: 30
      delay: 1
    - name: Let it in
      community.general.haproxy:
        state: enabled
      delegate_to: localhost
