---
- name: List existing certificates
  ansible.builtin.command: lockkeeper operator list --json
  register: lockkeeper_operators
  changed_when: false

- name: Make certificates
  ansible.builtin.shell: |
    set -eu
    there=/var/lib/lockkeeper-setup/people/{{ item.key | quote }}
    install -d -m 0700 /var/lib/lockkeeper-setup /var/lib/lockkeeper-setup/people
    lockkeeper operator create {{ item.key | quote }} --role {{ item.value | quote }} -o "$there"
  loop: "{{ lockkeeper_people | dict2items }}"
  when: item.key not in (lockkeeper_operators.stdout | from_json).operators | map(attribute='name')
  changed_when: true
