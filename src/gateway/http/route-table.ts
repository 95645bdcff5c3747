import createRouter from 'find-my-way'
import type { Environment } from '../../base/environment.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import type { HttpResponse, HttpRoute } from '../../endpoint/http-route.ts'
import type { RequestHead } from './exchange.ts'
import type { HttpRoutes } from './http-routes.ts'
import { gatewayProblemResponse } from './problem.ts'

/** A request's route, with its path and query parameters as text. */
export interface RouteMatch {
  readonly route: HttpRoute
  readonly parameters: Readonly<Record<string, unknown>>
  readonly query: Readonly<Record<string, unknown>>
}

/** No path is longer, so invalid names are reported by the route or its schema instead. */
const PARAMETER_LENGTH_MAX = 16 * 1024
const METHODS = ['GET', 'POST', 'PUT', 'PATCH', 'DELETE'] as const
const unusedHandler = (): void => {}

/**
 * Finds the route of a request. Routes that are added lazily are unknown until `loadAll`, so a broker that only
 * serves probes and metrics never loads their code.
 */
export class RouteTable {
  readonly #router = createRouter({ maxParamLength: PARAMETER_LENGTH_MAX, onBadUrl: unusedHandler })
  readonly #routes: HttpRoutes
  readonly #environment: Environment
  readonly #added = new Set<HttpRoute>()
  #loading: Promise<void> | null = null

  constructor(routes: HttpRoutes, environment: Environment) {
    this.#routes = routes
    this.#environment = environment
  }

  /** Adds the routes that are loaded, in short steps, so that a running broker keeps serving its other clients. */
  async addLoaded(): Promise<void> {
    const routes = [...this.#routes].filter((route) => !this.#added.has(route))
    await new TimeSlice(this.#environment).map(routes, (route) => this.add(route))
  }

  add(route: HttpRoute): void {
    this.#router.on(route.method, route.path, unusedHandler, route)
    this.#added.add(route)
  }

  loadAll(): Promise<void> {
    this.#loading ??= this.#routes.loadAll().then(() => this.addLoaded())
    return this.#loading
  }

  find({ method, url }: RequestHead): RouteMatch | null {
    const found = this.#router.find(method === 'HEAD' ? 'GET' : (method as 'GET'), url)
    const route: HttpRoute | null | undefined = found?.store
    if (!route || (method === 'HEAD' && route.longPolls === true)) return null
    return { route, parameters: found!.params, query: found!.searchParams }
  }

  /** Returns the response to a request that has no route. `hint` follows the message for an unknown path. */
  missingRouteResponse(url: string, hint: string): HttpResponse {
    const path = url.split('?', 1)[0]!
    const found = METHODS.map((method) => this.#router.find(method, path)).filter((match) => match !== null)
    if (found.some(({ store }) => store === null))
      return gatewayProblemResponse(
        'bad-request',
        'the URL path is not valid percent-encoded UTF-8: write a literal % as %25',
      )
    if (found.length === 0)
      return gatewayProblemResponse('not-found', `the path ${path} does not exist${hint}`)
    const allow = [...this.#added]
      .filter((route) => found.some(({ store }) => store === route))
      .map(({ method }) => method)
      .join(', ')
    return {
      ...gatewayProblemResponse('method-not-allowed', `${path} only supports ${allow}`),
      headers: { allow },
    }
  }
}
