import type { HttpRoute } from '../../extensions/api/http-route.ts'

/** The registry of HTTP routes. Components add their routes before the listener opens. */
export class HttpRoutes {
  readonly #routes: HttpRoute[] = []

  add(...routes: readonly HttpRoute[]): void {
    this.#routes.push(...routes)
  }

  [Symbol.iterator](): Iterator<HttpRoute> {
    return this.#routes.values()
  }
}
