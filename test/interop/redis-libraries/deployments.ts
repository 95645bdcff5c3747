import { Redis } from 'ioredis'
import { Kafka, logLevel } from 'kafkajs'
import { createClient } from 'redis'
import { expect, vi } from 'vitest'
import { type BrokerProcess, startBroker } from '../../support/brokers/broker-process.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'

const TOPIC = '__millrace_keyspace'

/** The port of a real Redis that replaces the brokers, if set. */
export const REDIS_PORT = process.env['MILLRACE_TEST_REDIS_PORT']

/** The connections of one application instance. */
export type Clients = Awaited<ReturnType<typeof connect>>

/** Broker processes, and three application instances that are spread over them. */
export class Deployment {
  readonly instances: Clients[] = []
  readonly #brokers: BrokerProcess[] = []

  async start(brokerCount: number): Promise<void> {
    const ports = REDIS_PORT === undefined ? await this.#startBrokers(brokerCount) : [Number(REDIS_PORT)]
    for (const index of [0, 1, 2]) this.instances.push(await connect(ports[index % ports.length]!))
  }

  /** Kills one of three brokers, and removes the instance that is connected to it. */
  async kill(index: number): Promise<void> {
    disconnect(this.instances.splice(index, 1)[0]!)
    await this.#brokers[index]!.kill()
  }

  /** Returns the index of the instance that is connected to the leader, once all replicas are in sync. */
  async leaderIndex(): Promise<number> {
    const admin = new Kafka({ brokers: [this.#brokers[0]!.bootstrap], logLevel: logLevel.NOTHING }).admin()
    const find = async (): Promise<number> => {
      const { topics } = await admin.fetchTopicMetadata({ topics: [TOPIC] })
      const { leader, isr } = topics[0]!.partitions[0]!
      expect(isr).toHaveLength(this.#brokers.length)
      return leader - 1
    }
    return await vi.waitFor(find, 30_000).finally(() => admin.disconnect())
  }

  async stop(): Promise<void> {
    for (const clients of this.instances) disconnect(clients)
    for (const broker of this.#brokers) {
      // A graceful shutdown would wait for leadership transfers.
      await broker.kill()
      await broker.stop()
    }
  }

  async #startBrokers(count: number): Promise<number[]> {
    const respPorts = await freePorts(count)
    const peerPorts = await freePorts(count)
    for (const [index, port] of respPorts.entries()) {
      const settings = {
        'node.id': String(index + 1),
        'resp.listener': `127.0.0.1:${port}`,
        'peer.listener': `127.0.0.1:${peerPorts[index]}`,
        ...(index > 0 && { 'peer.join': `127.0.0.1:${peerPorts[0]}` }),
      }
      this.#brokers.push(await startBroker({ settings }))
    }
    return respPorts
  }
}

/** Connects with a URL and no other option. */
async function connect(port: number) {
  const url = `redis://127.0.0.1:${port}`
  return { url, nodeRedis: await createClient({ url }).connect(), ioredis: new Redis(url) }
}

function disconnect({ ioredis, nodeRedis }: Clients): void {
  ioredis.disconnect()
  nodeRedis.destroy()
}
