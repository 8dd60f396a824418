# Only an update replaces a package that is installed, because PostgreSQL's restarts its server.
- name: Keep the package of PostgreSQL from creating a database
  ansible.builtin.lineinfile:
    path: /etc/postgresql-common/createcluster.d/pgraft.conf
    line: create_main_cluster = false
    create: true
    mode: "0644"
  when: ('postgresql-' ~ pgraft_postgresql) in pgraft_missing

- name: Keep the package of PgBouncer from taking the pooler's port
  ansible.builtin.file:
    path: /etc/systemd/system/pgbouncer.{{ item }}
    src: /dev/null
    state: link
    follow: false
  loop: [service, socket]
  when: "'pgbouncer' in pgraft_missing"

- name: Install pgraft from a file
  when: pgraft_package | length > 0 and (pgraft_goal == 'update' or pgraft_own_package in pgraft_missing)
  block:
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ pgraft_package }}"
        dest: /var/cache/{{ pgraft_own_package }}.deb
        mode: "0644"
      register: pgraft_copy

    - name: Install the package
      ansible.builtin.apt:
        deb: /var/cache/{{ pgraft_own_package }}.deb
        install_recommends: false
        update_cache: true
      when: not (ansible_check_mode and pgraft_copy is changed)

- name: Install from the host's repositories
  ansible.builtin.apt:
    name: "{{ pgraft_packages | difference([pgraft_own_package] if pgraft_package else []) }}"
    state: "{{ 'latest' if pgraft_goal == 'update' else 'present' }}"
    install_recommends: false
    update_cache: true
