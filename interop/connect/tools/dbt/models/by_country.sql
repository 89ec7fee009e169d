{{ config(materialized='table') }}
select c.country, count(o.city) as orders from {{ ref('countries') }} c left join {{ ref('orders') }} o on o.city = c.city group by 1
