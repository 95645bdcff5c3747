import { SlowLink } from '../../../support/brokers/slow-link.ts'
import { freePorts } from '../../../support/runtime/free-ports.ts'

const ROUND_TRIP_MS = 20

/** One address for each broker ID, which leads to either of two sites, like a DNS name. Starts at site 0. */
export class StableAddresses {
  readonly #proxies: readonly SlowLink[]
  /** The ports of the brokers' listeners, by site. */
  readonly #ports: readonly number[][]

  private constructor(proxies: readonly SlowLink[], ports: readonly number[][]) {
    this.#proxies = proxies
    this.#ports = ports
  }

  static async open(brokerCount: number): Promise<StableAddresses> {
    const ports = [await freePorts(brokerCount), await freePorts(brokerCount)]
    const proxies = await Promise.all(ports[0]!.map((port) => SlowLink.open(port, ROUND_TRIP_MS)))
    return new StableAddresses(proxies, ports)
  }

  /** Returns the configs of a broker that listens on `port`, and also behind each of `all`. */
  static listenerSettings(all: readonly StableAddresses[], site: number, brokerId: number, port: number) {
    const names = ['PLAINTEXT', ...all.map((_, index) => `STABLE${index}`)]
    const format = (ports: readonly number[]) =>
      [port, ...ports].map((one, index) => `${names[index]}://127.0.0.1:${one}`).join(',')
    return {
      listeners: format(all.map((one) => one.#ports[site]![brokerId - 1]!)),
      'advertised.listeners': format(all.map((one) => one.#proxies[brokerId - 1]!.port)),
      'listener.security.protocol.map': names.map((name) => `${name}:PLAINTEXT`).join(','),
    }
  }

  get bootstrap(): string {
    return this.#proxies.map(({ port }) => `127.0.0.1:${port}`).join(',')
  }

  /** Closes all connections, and every new one until `pointAt` is called. */
  disconnect(): void {
    for (const proxy of this.#proxies) proxy.cut()
  }

  /** Lets requests through, but no responses, until `pointAt` is called. */
  dropResponses(): void {
    for (const proxy of this.#proxies) proxy.dropResponses()
  }

  pointAt(site: number): void {
    this.disconnect()
    this.#proxies.forEach((proxy, index) => {
      proxy.targetPort = this.#ports[site]![index]!
      proxy.heal()
    })
  }

  close(): void {
    for (const proxy of this.#proxies) proxy.close()
  }
}
