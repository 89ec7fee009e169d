- name: a passage follows its article
  given:
    articles:
      - { article_id: 1, title: Bread, body: Knead it., is_published: true }
      - { article_id: 1, title: Bread, body: Bake it., is_published: true }
      - { article_id: 2, title: Soup, is_published: true }
  expect:
    passages:
      - { article_id: 1, passage: Bread. Bake it. }
      - { article_id: 2, passage: Soup }

- name: an article that is deleted or withdrawn can't be found
  given:
    articles:
      - { article_id: 1, title: Bread, is_published: true }
      - { article_id: 2, title: Soup, is_published: true }
      - { article_id: 3, title: Cake, is_published: true }
      - { article_id: 2, title: Soup, is_published: false }
      - { _delete: { article_id: 1 } }
  expect:
    passages:
      - { article_id: 3, passage: Cake }
