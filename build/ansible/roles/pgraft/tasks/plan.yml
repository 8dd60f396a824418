# The input is hidden, because login rules may have passwords.
- name: Read the cluster's file
  ansible.builtin.assert:
    that: lookup('ansible.builtin.file', pgraft_file) is defined
    quiet: true
  when: pgraft_file | length > 0

- name: Make the plan
  ansible.builtin.command:
    argv: [pgraft, inventory, plan, --json]
    stdin: >-
      {{ {'goal': pgraft_goal, 'name': pgraft_name | string, 'major': pgraft_postgresql | int,
          'groups': pgraft_groups, 'chosen': ansible_play_hosts_all,
          'hosts': dict(pgraft_present | zip(pgraft_present | map('extract', hostvars, 'pgraft_entry'))),
          'file_name': pgraft_file,
          'file_text': lookup('ansible.builtin.file', pgraft_file) if pgraft_file else ''} | to_json }}
  register: pgraft_planned
  changed_when: false
  failed_when: false
  check_mode: false
  no_log: true

- name: Show what is in the way
  ansible.builtin.debug:
    msg: "{{ pgraft_planned.stderr_lines | default([], true) or pgraft_planned.msg }}"
  failed_when: pgraft_planned.rc != 0
  when: pgraft_planned.rc != 0 or pgraft_planned.stderr | length > 0

- name: Note the plan
  ansible.builtin.set_fact:
    pgraft_plan: "{{ pgraft_planned.stdout | from_json }}"
