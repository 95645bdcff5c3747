import type { HttpRoute } from '../../extensions/api/http-route.ts'
import type { LoadBackend } from './admin-route.ts'

// Topics and consumer groups

// Records and dead letters

// Cluster

// Monitoring
import { activityRoutes } from './activity.ts'

// Access

const ROUTE_GROUPS: readonly ((loadBackend: LoadBackend) => readonly HttpRoute[])[] = [
  // Topics and consumer groups
  // Records and dead letters
  // Cluster
  // Monitoring
  activityRoutes,
  // Access
]

/** Returns all routes of the admin API. */
export function adminRoutes(loadBackend: LoadBackend): readonly HttpRoute[] {
  return ROUTE_GROUPS.flatMap((group) => group(loadBackend))
}
