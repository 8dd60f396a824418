# Begins a cluster, joins new hosts, replaces wiped ones, and applies the cluster's file.
# See docs/operate/ansible.md.
- name: Bring the cluster to its inventory
  hosts: ~pgraft_(servers|witnesses|poolers)$  # Unlike a list, this does not warn of a missing group.
  strategy: linear
  gather_facts: false
  become: true
  roles:
    - role: pgraft
      pgraft_goal: setup
