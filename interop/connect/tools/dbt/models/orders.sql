select id, city, amount from {{ source('shop', 'events') }} where amount is not null
