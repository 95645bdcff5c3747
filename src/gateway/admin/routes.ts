import type { HttpRoute } from '../../extensions/api/http-route.ts'
import type { LoadBackend } from './admin-route.ts'
import { configRoutes } from './config-routes.ts'
import { groupRoutes } from './groups/group-routes.ts'
import { topicRoutes } from './topics/topic-routes.ts'

// Records and dead letters

// Monitoring
import { activityRoutes } from './activity.ts'
// Cluster
import { clusterRoutes } from './cluster/routes.ts'

// Access

const ROUTE_GROUPS: readonly ((loadBackend: LoadBackend) => readonly HttpRoute[])[] = [
  // Topics and consumer groups
  topicRoutes,
  configRoutes,
  groupRoutes,
  // Records and dead letters
  // Cluster
  clusterRoutes,
  // Monitoring
  activityRoutes,
  // Access
]

/** Returns all routes of the admin API. */
export function adminRoutes(loadBackend: LoadBackend): readonly HttpRoute[] {
  return ROUTE_GROUPS.flatMap((group) => group(loadBackend))
}
