# Installs the newest pgraft and minor release of PostgreSQL, on one host after the other.
# See docs/operate/ansible.md.
- name: Update the cluster's packages
  hosts: ~pgraft_(servers|witnesses|poolers)$  # Unlike a list, this does not warn of a missing group.
  strategy: linear
  gather_facts: false
  become: true
  roles:
    - role: pgraft
      pgraft_goal: update
