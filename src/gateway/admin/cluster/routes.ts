import { adminRouteGroup } from '../admin-route.ts'
import { BROKER_ROUTES } from './brokers.ts'
import { FEATURE_ROUTES } from './features.ts'
import { HEALTH_ROUTES } from './health.ts'
import { MOVE_ROUTES } from './moves.ts'
import { PARTITION_ROUTES } from './partitions.ts'
import { QUOTA_ROUTES } from './quotas.ts'
import { TRANSACTION_ROUTES } from './transactions.ts'

/** The routes that operate the cluster. Each definition includes its documentation. */
export const clusterRoutes = adminRouteGroup<string>(
  'Cluster',
  {},
  {
    ...HEALTH_ROUTES,
    ...BROKER_ROUTES,
    ...PARTITION_ROUTES,
    ...MOVE_ROUTES,
    ...FEATURE_ROUTES,
    ...TRANSACTION_ROUTES,
    ...QUOTA_ROUTES,
  },
)
