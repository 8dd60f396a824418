# Each host says what it has, the program makes a list of steps from all answers, and the hosts run
# them in turn. No task here decides anything about the cluster.
- name: Check the variables
  ansible.builtin.assert:
    that: pgraft_postgresql | default('') | string is match('[0-9]+$')
    fail_msg: Set pgraft_postgresql to the major version of PostgreSQL, such as 17.
    quiet: true
  tags: pgraft_packages

- name: Look for the packages
  ansible.builtin.command:
    argv: "{{ ['dpkg-query', '--show', '--showformat=${db:Status-Status} ${Package}\n'] + pgraft_packages }}"
  register: pgraft_known
  changed_when: false
  failed_when: pgraft_known.rc not in [0, 1] or pgraft_known.stdout is undefined
  check_mode: false
  tags: pgraft_packages

- name: Install what is missing
  ansible.builtin.include_tasks:
    file: install.yml
    apply:
      tags: pgraft_packages
  when: pgraft_goal != 'update' and pgraft_missing | length > 0
  tags: pgraft_packages

- name: End a check where the program is missing
  ansible.builtin.meta: end_host
  when: ansible_check_mode and pgraft_goal != 'update' and pgraft_own_package in pgraft_missing

- name: Copy the files with secrets
  ansible.builtin.copy:
    src: "{{ item.value }}"
    dest: "{{ item.key }}"
    mode: "0600"
  loop: "{{ pgraft_secret_files | dict2items }}"
  diff: false
  when: pgraft_goal == 'setup' and 'server' in pgraft_duties

- name: Ask what the host has
  ansible.builtin.command:
    argv: [pgraft, inventory, look, "{{ item }}", "--address={{ pgraft_address }}", --json]
  loop: "{{ pgraft_duties }}"
  register: pgraft_found
  changed_when: false
  check_mode: false

- name: Note the answers
  ansible.builtin.set_fact:
    pgraft_present: "{{ ansible_play_batch }}"
    pgraft_entry: >-
      {{ {'address': pgraft_address, 'zone': pgraft_zone | string, 'pool_mode': pgraft_pool_mode,
          'found': pgraft_found.results | map(attribute='stdout') | map('from_json') | list,
          'options': {'create': pgraft_create_options, 'init': pgraft_init_options,
                      'server': pgraft_join_options, 'witness': pgraft_join_options,
                      'pooler': pgraft_pooler_options, 'upgrade': pgraft_upgrade_options} } }}

- name: Have the program make a plan
  ansible.builtin.include_tasks: plan.yml
  when: inventory_hostname == pgraft_planner

- name: Carry the plan out
  ansible.builtin.include_tasks: turn.yml
  loop: "{{ hostvars[pgraft_planner].pgraft_plan.steps if ansible_play_batch == pgraft_present else [] }}"
  loop_control:
    loop_var: pgraft_step
    index_var: pgraft_number  # Ansible would include two equal steps only once.
    label: "{{ pgraft_step.host }}: {{ pgraft_step.text }}"

- name: See that nothing is left
  ansible.builtin.fail:
    msg: "{{ pgraft_left }}"
  vars:
    pgraft_left: >-
      {{ hostvars[pgraft_planner].pgraft_plan.differences if ansible_play_batch == pgraft_present
         else ['The run has stopped at the failure above.'] }}
  when: pgraft_left | length > 0
