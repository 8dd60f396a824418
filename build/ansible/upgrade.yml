# Takes the cluster to the major version in pgraft_postgresql. Writes pause meanwhile.
# See docs/operate/ansible.md.
- name: Upgrade PostgreSQL
  hosts: ~pgraft_(servers|witnesses|poolers)$  # Unlike a list, this does not warn of a missing group.
  strategy: linear
  gather_facts: false
  become: true
  roles:
    - role: pgraft
      pgraft_goal: upgrade
