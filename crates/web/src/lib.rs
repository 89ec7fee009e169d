//! HTTP servers of the products: limits, JSON errors and local access.
