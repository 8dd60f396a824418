# All hosts pass here for each step, which keeps the steps in order. None runs after a host has
# failed or has become unreachable.
- name: Step for {{ pgraft_step.host ~ ', ' ~ pgraft_step.text }}
  ansible.builtin.include_tasks: step.yml
  when: inventory_hostname == pgraft_step.host and ansible_play_batch == pgraft_present
