{{ config(materialized='materialized_view') }}
select page, count(*) as clicks from {{ source('shop', 'clicks') }} group by page
