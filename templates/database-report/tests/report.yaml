- name: a changed price and a deleted order correct the total
  given:
    customers:
      - {id: 1, name: Ann}
    orders:
      - {id: 1, customer: 1, price: 9.50}
      - {id: 2, customer: 1, price: 100}
      - {id: 1, customer: 1, price: 25}
      - {_delete: {id: 2}}
  expect:
    revenue:
      - {name: Ann, orders: 1, total: 25.00}
