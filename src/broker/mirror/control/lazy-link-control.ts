import { boundedString, objectOf } from '../../../base/peer-schemas.ts'
import type { HealthProblem } from '../../../model/broker/health-report.ts'
import { LINK_REQUEST } from '../../../model/broker/link.ts'
import type { LinkClient } from './link-client.ts'
import type { LinkContext } from './link-context.ts'

const IS_REQUEST = objectOf({ operation: boundedString(32), json: boundedString(4 * 1024 * 1024) })

/** The entry point to the control of links. Loads its code when the cluster has a link, or a client asks for one. */
export class LazyLinkControl {
  /** Null until the code has been loaded. */
  loaded: LinkClient | null = null
  readonly #components: Omit<LinkContext, 'loadAdminBackend'>
  #context: LinkContext | null = null
  #isClosed = false

  constructor(components: Omit<LinkContext, 'loadAdminBackend'>) {
    this.#components = components
  }

  /** Call this once the broker serves Kafka requests. */
  start(loadAdminBackend: LinkContext['loadAdminBackend']): void {
    const { metadata, member } = this.#components
    this.#context = { ...this.#components, loadAdminBackend }
    member?.peers.serve(LINK_REQUEST, IS_REQUEST, async ({ operation, json }) =>
      (await this.load()).serve(operation, json),
    )
    const loadIfLinked = (): void => {
      if (this.loaded === null && metadata.image.links.size > 0) void this.load()
    }
    metadata.subscribe(loadIfLinked)
    loadIfLinked()
  }

  async load(): Promise<LinkClient> {
    const { LinkClient } = await import('./link-client.ts')
    this.loaded ??= new LinkClient(this.#context!)
    if (this.#isClosed) this.close()
    return this.loaded
  }

  async healthProblems(): Promise<HealthProblem[]> {
    return this.loaded?.controller.healthProblems() ?? []
  }

  close(): void {
    this.#isClosed = true
    this.loaded?.controller.close()
  }
}
