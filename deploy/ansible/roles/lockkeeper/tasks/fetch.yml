---
# Brings root key and certificates to the machine that runs Ansible. They wait on the host until they are safe here, so a run that
# broke off loses none.
- name: Pack the new keys # noqa: risky-shell-pipe
  ansible.builtin.shell: cd /var/lib/lockkeeper-setup && tar -cz -- * | base64 -w0
  register: lockkeeper_waiting
  failed_when: false
  changed_when: false
  no_log: true

- name: Keep them
  when: lockkeeper_waiting.stdout | length > 0
  block:
    - name: Write them here # noqa: risky-shell-pipe
      ansible.builtin.shell:
        cmd: |
          set -eu
          umask 077
          there=$(mktemp -d)
          trap 'rm -rf "$there"' EXIT
          base64 -d | tar -xz -C "$there"
          keep() {
            [ ! -e "$2" ] || cmp -s "$1" "$2" || { echo "$2 is there already and holds something else" >&2; exit 1; }
            cp "$1" "$2"
          }
          mkdir -p {{ lockkeeper_contexts | quote }} {{ lockkeeper_keys | quote }}
          for file in "$there"/founding/*; do
            case $file in
            *'/*') ;;
            *-root.pem) keep "$file" {{ lockkeeper_keys | quote }}/"${file##*/}" ;;
            *) keep "$file" {{ lockkeeper_contexts | quote }}/"${file##*/}" ;;
            esac
          done
          if [ -d "$there/people" ]; then cp -R "$there"/people/. {{ lockkeeper_keys | quote }}; fi
        stdin: "{{ lockkeeper_waiting.stdout }}"
      delegate_to: localhost
      become: false
      changed_when: true
    - name: Remove them there
      ansible.builtin.file:
        path: /var/lib/lockkeeper-setup
        state: absent
