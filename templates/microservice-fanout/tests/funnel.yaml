- name: each step of the funnel has its own totals
  given:
    order_events:
      - {event_id: a, event_type: OrderPlaced, amount: 3000}
      - {event_id: b, event_type: OrderPlaced, amount: 500}
      - {event_id: c, event_type: OrderPaid, amount: 3000}
      - {event_id: d, event_type: OrderCancelled, amount: 500}
  expect:
    order_funnel:
      - {event_type: OrderPlaced, orders: 2, amount: 3500}
      - {event_type: OrderPaid, orders: 1, amount: 3000}
      - {event_type: OrderCancelled, orders: 1, amount: 500}

- name: a batch that the relay repeats counts once
  given:
    order_events:
      - {event_id: a, event_type: OrderPlaced, amount: 3000}
      - {event_id: b, event_type: OrderPaid, amount: 3000}
      - {event_id: a, event_type: OrderPlaced, amount: 3000}
      - {event_id: b, event_type: OrderPaid, amount: 3000}
  expect:
    order_funnel:
      - {event_type: OrderPlaced, orders: 1, amount: 3000}
      - {event_type: OrderPaid, orders: 1, amount: 3000}
