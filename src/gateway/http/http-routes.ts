import type { HttpRoute } from '../../endpoint/http-route.ts'

/** The registry of HTTP routes. Components add their routes before the listener opens. */
export class HttpRoutes {
  readonly #groups: { routes: readonly HttpRoute[]; load?(): Promise<readonly HttpRoute[]> }[] = []

  add(...routes: readonly HttpRoute[]): void {
    this.#groups.push({ routes })
  }

  /** Adds routes whose code is loaded on demand. They are listed only after `loadAll`. */
  addLazily(load: () => Promise<readonly HttpRoute[]>): void {
    this.#groups.push({ routes: [], load })
  }

  async loadAll(): Promise<this> {
    for (const group of this.#groups) group.routes = (await group.load?.()) ?? group.routes
    return this
  }

  *[Symbol.iterator](): Iterator<HttpRoute> {
    for (const { routes } of this.#groups) yield* routes
  }
}
