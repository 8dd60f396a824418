# docs/operate/ansible.md explains these. pgraft_postgresql has no default, so that a newer role
# never changes a cluster's version.
pgraft_goal: setup
pgraft_name: pgraft-cluster
pgraft_package: ""
pgraft_server_packages: [pgbackrest]
pgraft_file: ""
pgraft_secret_files: {}
pgraft_address: "{{ ansible_host | default(inventory_hostname) }}"
pgraft_zone: ""
pgraft_pool_mode: ""
pgraft_create_options: []
pgraft_init_options: []
pgraft_join_options: []
pgraft_pooler_options: []
pgraft_upgrade_options: []
