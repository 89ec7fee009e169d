{{ config(materialized='materialized_view') }}
select city, sum(amount) as total, count(*) as orders from {{ ref('orders') }} group by city
