# `mainstem pipeline test` runs these cases. It needs no node.
- name: each customer has a total
  given:
    placed_orders:
      - {event_id: a, customer: Ada, amount: 30.00}
      - {event_id: b, customer: Chen, amount: 8.00}
      - {event_id: c, customer: Ada, amount: 12.50}
  expect:
    customer_totals:
      - {customer: Ada, orders: 2, total: 42.50}
      - {customer: Chen, orders: 1, total: 8.00}

- name: an event that is sent twice counts once
  given:
    placed_orders:
      - {event_id: a, customer: Ada, amount: 30.00}
      - {event_id: a, customer: Ada, amount: 30.00}
  expect:
    customer_totals:
      - {customer: Ada, orders: 1, total: 30.00}
