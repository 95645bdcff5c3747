import type { HttpRoute } from '../../endpoint/http-route.ts'
import { ACTIVITY_ROUTES } from './activity.ts'
import { bindAdminRoutes, type LoadBackend } from './admin-route.ts'
import { AUDIT_ROUTES } from './audit-routes.ts'
import { BROKER_ROUTES } from './cluster/brokers.ts'
import { FEATURE_ROUTES } from './cluster/features.ts'
import { HEALTH_ROUTES } from './cluster/health.ts'
import { MOVE_ROUTES } from './cluster/moves.ts'
import { PARTITION_ROUTES } from './cluster/partitions.ts'
import { QUOTA_ROUTES } from './cluster/quotas.ts'
import { TRANSACTION_ROUTES } from './cluster/transactions.ts'
import { CONFIG_ROUTES } from './config-routes.ts'
import { GROUP_ROUTES } from './groups/group-routes.ts'
import { DEAD_LETTER_ROUTES } from './records/dead-letter-routes.ts'
import { DELAY_TOPIC_ROUTES } from './records/delay-topic-routes.ts'
import { RECORD_SEARCH_ROUTES } from './records/search-routes.ts'
import { TOPIC_ROUTES } from './topics/topic-routes.ts'
import { USER_ROUTES } from './user-routes.ts'

const ROUTES_BY_TAG = {
  Topics: { ...TOPIC_ROUTES, ...CONFIG_ROUTES },
  Groups: GROUP_ROUTES,
  Records: RECORD_SEARCH_ROUTES,
  'Dead letters': DEAD_LETTER_ROUTES,
  Delayed: DELAY_TOPIC_ROUTES,
  Cluster: {
    ...HEALTH_ROUTES,
    ...BROKER_ROUTES,
    ...PARTITION_ROUTES,
    ...MOVE_ROUTES,
    ...FEATURE_ROUTES,
    ...TRANSACTION_ROUTES,
    ...QUOTA_ROUTES,
    ...ACTIVITY_ROUTES,
  },
  Access: { ...USER_ROUTES, ...AUDIT_ROUTES },
}

/** Returns all routes of the admin API. */
export function adminRoutes(loadBackend: LoadBackend): readonly HttpRoute[] {
  return Object.entries(ROUTES_BY_TAG).flatMap(([tag, routes]) => bindAdminRoutes(tag, routes, loadBackend))
}
