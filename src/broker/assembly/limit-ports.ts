import type { OwnListener } from '../options/listeners.ts'
import type { BoundAddress, BrokerSettings } from './broker-settings.ts'
import { openGate } from './encryption.ts'
import { OwnEntry } from './own-entry.ts'
import type { Security } from './security.ts'

/** A listener of a protocol that is not Kafka's, as it is closed. */
interface SidePort {
  readonly port: number
  close(deadlineMs: number): Promise<void>
}

/** Envoy waits 20 ms for an answer, if it is not told otherwise, and clients of Redis expect one soon. */
const CLOSE_MS_MAX = 1_000

/** The ports at which others ask for rate limits by protocols that they speak already: Envoy's over gRPC, and that of Redis. */
export class LimitPorts {
  readonly #opened: SidePort[] = []
  #rls: BoundAddress | null = null
  #resp: BoundAddress | null = null

  /** Opens those that are set, or none. Of the others nothing is loaded. */
  static async open(settings: BrokerSettings, security: Security): Promise<LimitPorts> {
    const ports = new LimitPorts()
    try {
      await ports.#open(settings, security)
    } catch (error) {
      await ports.close()
      throw error
    }
    return ports
  }

  async #open(settings: BrokerSettings, security: Security): Promise<void> {
    const { options, systems = [], environment, logger, descriptors, admission } = settings
    const { rlsListener, respListener } = options
    const entryOf = (listener: OwnListener): OwnEntry => {
      const entry = new OwnEntry(options, listener)
      entry.open(security)
      return entry
    }
    const around = { environment, logger, descriptors, admission }
    if (rlsListener !== null) {
      const { RlsListener } = await import('../../gateway/rls/rls-listener.ts')
      const methods = systems.flatMap((system) => system.methods)
      this.#rls = this.#add(
        rlsListener,
        await RlsListener.open({
          ...rlsListener,
          methods,
          connectionsMax: options.get('rls.max.connections'),
          entry: entryOf('RLS'),
          encryption: await openGate(settings, { name: 'RLS', protocol: 'h2' }),
          ...around,
        }),
      )
      logger.info('serving rate limits over gRPC', { ...this.#rls })
    }
    if (respListener !== null) {
      const { RespListener } = await import('../../gateway/resp/resp-listener.ts')
      const commands = systems.flatMap((system) => system.commands)
      this.#resp = this.#add(
        respListener,
        await RespListener.open({
          ...respListener,
          commands,
          connectionsMax: options.get('resp.max.connections'),
          entry: entryOf('RESP'),
          encryption: await openGate(settings, { name: 'RESP' }),
          ...around,
        }),
      )
      logger.info('serving the Redis protocol', { ...this.#resp })
    }
  }

  #add({ host }: { readonly host: string }, opened: SidePort): BoundAddress {
    this.#opened.push(opened)
    return { host, port: opened.port }
  }

  /** The address for Envoy, as bound; null: there is none. */
  get rls(): BoundAddress | null {
    return this.#rls
  }

  /** The address for clients of Redis, as bound; null: there is none. */
  get resp(): BoundAddress | null {
    return this.#resp
  }

  async close(): Promise<void> {
    await Promise.all(this.#opened.map((port) => port.close(CLOSE_MS_MAX)))
  }
}
