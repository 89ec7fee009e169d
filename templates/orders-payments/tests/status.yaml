- name: an order is pending until it is paid
  given:
    orders:
      - { order_id: 1, customer: Ada, amount: 12.50 }
      - { order_id: 2, customer: Chen, amount: 30 }
    payments:
      - { order_id: 2, status: PAID }
  expect:
    order_payment_status:
      - { order_id: 1, amount: 12.50, status: PENDING }
      - { order_id: 2, amount: 30, status: PAID }

- name: the last payment wins, even before its order arrives
  given:
    - payments:
        - { order_id: 1, status: FAILED }
        - { order_id: 1, status: PAID }
    - orders:
        - { order_id: 1, customer: Ada, amount: 12.50 }
  expect:
    order_payment_status: [{ order_id: 1, status: PAID }]

- name: an amount is never rounded
  given:
    orders:
      - { order_id: 1, customer: Ada, amount: 12.505 }
  expect:
    order_payment_status: []
  dead_letters:
    order_payment_status: [{ order_id: 1, _cause: amount }]
