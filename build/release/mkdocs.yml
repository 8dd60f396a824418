# The manual's site.  site.sh adds its name, its address and its menu.
docs_dir: pages
use_directory_urls: false # A bucket serves no index.html for a directory.
validation:
  anchors: warn
theme:
  name: material
  font: false # It would come from another host.
  features: [content.code.copy, navigation.footer, search.highlight]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
plugins:
  - search:
      separator: '[\s\-,:=()"/]+|\.(?!\d)' # "node_id" finds "pgraft.node_id".
markdown_extensions:
  - sane_lists
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify { kwds: { case: lower } } # GitHub's anchors
  - pymdownx.highlight
  - pymdownx.superfences:
      custom_fences:
        - name: mermaid
          class: mermaid
          format: !!python/name:pymdownx.superfences.fence_code_format
