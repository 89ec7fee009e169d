select city, total from {{ ref('by_city') }} where total > 1300
