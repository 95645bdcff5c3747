import type { HttpRoute } from '../../endpoint/http-route.ts'
import { activityRoutes } from './activity.ts'
import type { LoadBackend } from './admin-route.ts'
import { auditRoutes } from './audit-routes.ts'
import { clusterRoutes } from './cluster/routes.ts'
import { configRoutes } from './config-routes.ts'
import { groupRoutes } from './groups/group-routes.ts'
import { deadLetterRoutes } from './records/dead-letter-routes.ts'
import { delayTopicRoutes } from './records/delay-topic-routes.ts'
import { recordSearchRoutes } from './records/search-routes.ts'
import { topicRoutes } from './topics/topic-routes.ts'
import { userRoutes } from './user-routes.ts'

const ROUTE_GROUPS: readonly ((loadBackend: LoadBackend) => readonly HttpRoute[])[] = [
  topicRoutes,
  configRoutes,
  groupRoutes,
  recordSearchRoutes,
  deadLetterRoutes,
  delayTopicRoutes,
  clusterRoutes,
  activityRoutes,
  userRoutes,
  auditRoutes,
]

/** Returns all routes of the admin API. */
export function adminRoutes(loadBackend: LoadBackend): readonly HttpRoute[] {
  return ROUTE_GROUPS.flatMap((group) => group(loadBackend))
}
