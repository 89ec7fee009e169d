version: 2
sources:
  - name: shop
    schema: public
    tables:
      - name: events
      - name: clicks
models:
  - name: orders
    columns:
      - name: id
        data_tests: [unique, not_null]
      - name: city
        data_tests:
          - relationships:
              arguments: { to: "ref('by_city')", field: city }
  - name: by_city
    columns:
      - name: city
        data_tests:
          - unique
          # This test finds two other cities, which shows that tests see the rows.
          - accepted_values:
              arguments: { values: [Turin, Lyon] }
              config: { severity: warn }
