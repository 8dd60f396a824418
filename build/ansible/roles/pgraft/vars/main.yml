# What the tasks derive from the inventory. Services/Inventory/Inventory.cs describes what the
# program reads and prints.

# Without pipelining, a task's input lies in a file on the host for a moment.
ansible_pipelining: true

pgraft_groups:
  server: "{{ groups.pgraft_servers | default([]) }}"
  witness: "{{ groups.pgraft_witnesses | default([]) }}"
  pooler: "{{ groups.pgraft_poolers | default([]) }}"
pgraft_duties: >-
  {{ pgraft_groups | dict2items | selectattr('value', 'contains', inventory_hostname) | map(attribute='key') | list }}

pgraft_own_package: postgresql-{{ pgraft_postgresql }}-pgraft
pgraft_packages: >-
  {{ [pgraft_own_package, 'postgresql-' ~ pgraft_postgresql, 'postgresql-client-' ~ pgraft_postgresql]
     + (pgraft_server_packages if 'server' in pgraft_duties else [])
     + (['pgbouncer'] if 'pooler' in pgraft_duties else []) }}
pgraft_missing: >-
  {{ pgraft_packages | difference(pgraft_known.stdout | regex_findall('(?m)^installed (.*)')) }}

# The first server makes the plan, if it has answered.
pgraft_planner: "{{ (pgraft_groups.server + pgraft_present) | select('in', pgraft_present) | first }}"
