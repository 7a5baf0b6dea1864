clusters: {}
stores: {}
---
clusters: {}
