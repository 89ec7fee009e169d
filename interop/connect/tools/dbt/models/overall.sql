{{ config(materialized='materialized_view') }}
select count(*) as cities, sum(orders) as orders, sum(total) as total from {{ ref('by_city') }}
