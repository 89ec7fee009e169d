- name: only paid purchases are revenue
  given:
    customers:
      - {customer_id: 1, country: IT}
    purchases:
      - {purchase_id: 1, customer_id: 1, amount: 30.00, status: PAID}
      - {purchase_id: 2, customer_id: 1, amount: 12.50, status: PAID}
      - {purchase_id: 3, customer_id: 1, amount: 99.00, status: OPEN}
  expect:
    revenue_by_country:
      - {country: IT, purchases: 2, revenue: 42.50}

- name: a refund and a delete reduce the revenue
  given:
    customers:
      - {customer_id: 1, country: IT}
    purchases:
      - {purchase_id: 1, customer_id: 1, amount: 30.00, status: PAID}
      - {purchase_id: 2, customer_id: 1, amount: 12.50, status: PAID}
      - {purchase_id: 3, customer_id: 1, amount: 5.00, status: PAID}
      - {purchase_id: 1, customer_id: 1, amount: 30.00, status: REFUNDED}
      - {_delete: {purchase_id: 2}}
  expect:
    revenue_by_country:
      - {country: IT, purchases: 1, revenue: 5.00}

- name: revenue follows a customer who moves
  given:
    customers:
      - {customer_id: 1, country: IT}
      - {customer_id: 1, country: FR}
    purchases:
      - {purchase_id: 1, customer_id: 1, amount: 30.00, status: PAID}
  expect:
    revenue_by_country:
      - {country: FR, purchases: 1, revenue: 30.00}

- name: a purchase that arrives before its customer is kept
  given:
    purchases:
      - {purchase_id: 1, customer_id: 7, amount: 30.00, status: PAID}
  expect:
    purchase_facts:
      - {purchase_id: 1, country: unknown, amount: 30.00, status: PAID}
