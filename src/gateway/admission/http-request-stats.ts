import type { Environment } from '../../base/environment.ts'
import { Histogram } from '../../base/histogram.ts'
import type { HttpRoute } from '../../endpoint/http-route.ts'

/** The request counts and durations of one route. */
interface RouteStats {
  readonly countsByStatus: Map<number, number>
  /** In milliseconds. */
  readonly durations: Histogram
}

/** The status that nginx logs for a request whose connection closed before the response started. */
export const CLIENT_CLOSED_STATUS = 499

/** Counts the requests of an HTTP listener by route. Only the first request with a route and status allocates. */
export class HttpRequestStats {
  /** The routes that have had a request. Null stands for all requests that reached no route. */
  readonly routes = new Map<HttpRoute | null, RouteStats>()
  /** The clock that times the requests. */
  readonly clock: Pick<Environment, 'monotonicMs'>

  constructor(clock: HttpRequestStats['clock']) {
    this.clock = clock
  }

  /** Counts a request, and returns the histogram for its duration. */
  count(route: HttpRoute | null, status: number): Histogram {
    let stats = this.routes.get(route)
    if (stats === undefined) {
      stats = { countsByStatus: new Map(), durations: new Histogram() }
      this.routes.set(route, stats)
    }
    stats.countsByStatus.set(status, (stats.countsByStatus.get(status) ?? 0) + 1)
    return stats.durations
  }
}
