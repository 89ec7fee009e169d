select * from {{ ref('overall') }} where total <> (select sum(amount) from {{ ref('orders') }})
