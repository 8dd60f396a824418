# One step of the plan. A token is only ever in a command's standard input or output, so those are
# hidden, and the last task shows the progress and the errors.
- name: Install the newest packages
  ansible.builtin.include_tasks: install.yml
  when: pgraft_step.installs

- name: Get a token
  ansible.builtin.command:
    argv: "{{ pgraft_step.token.command }}"
  delegate_to: "{{ pgraft_step.token.host | default(inventory_hostname) }}"
  register: pgraft_token
  changed_when: true
  failed_when: false
  no_log: true
  when: pgraft_step.token is mapping and not ansible_check_mode

- name: Run the command
  ansible.builtin.command:
    argv: "{{ pgraft_step.check if ansible_check_mode else pgraft_step.command }}"
    stdin: >-
      {{ (lookup('ansible.builtin.file', pgraft_file) if pgraft_step.reads_file
          else pgraft_token.stdout | default('')) | string }}
  environment:
    LC_ALL: C.UTF-8  # A new database would get whichever locale SSH has passed on.
  register: pgraft_ran
  changed_when: false
  failed_when: false
  check_mode: false
  no_log: true
  when: pgraft_token.rc | default(0) == 0 and not (ansible_check_mode and pgraft_step.check is none)

- name: Show the outcome
  ansible.builtin.debug:
    msg: >-
      {{ [pgraft_step.text] + pgraft_lines | select | reject('match', 'Token ') | list
         + pgraft_result.differences | default([]) }}
  vars:
    pgraft_last: "{{ pgraft_token if pgraft_ran.rc is undefined else pgraft_ran }}"
    pgraft_lines: >-
      {{ pgraft_last.stderr_lines | default([]) + ([] if pgraft_result else [pgraft_last.msg | default('')]) }}
    pgraft_result: "{{ pgraft_ran.stdout_lines | default([]) | select('match', '[{]') | map('from_json') | list | combine }}"
    pgraft_is_due: "{{ ansible_check_mode and pgraft_last.rc | default(6) == 6 }}"
  changed_when: pgraft_is_due or pgraft_result.changed | default(true)
  failed_when: not pgraft_is_due and pgraft_last.rc | default(1) != 0
