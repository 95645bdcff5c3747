import { createServer } from 'node:http'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { getOrCreate } from '../../../src/base/collections.ts'
import { DEFAULT_ADMISSION_LIMITS } from '../../../src/gateway/admission/admission-control.ts'
import { Endpoint } from '../../../src/gateway/admission/endpoint.ts'
import { HttpRequestStats } from '../../../src/gateway/admission/http-request-stats.ts'
import type { ConnectionOwner } from '../../../src/gateway/http/client-connection.ts'
import { HttpConnection, HttpExchange } from '../../../src/gateway/http/http-connection.ts'
import { HttpRoutes } from '../../../src/gateway/http/http-routes.ts'
import { RouteTable } from '../../../src/gateway/http/route-table.ts'
import { serveRoute } from '../../../src/gateway/http/serve-route.ts'
import { SocketConnection } from '../../../src/gateway/http/socket-connection.ts'
import { ANONYMOUS } from '../../../src/model/security/access-control.ts'
import type { SendRequest } from '../../process/crash/http-request.ts'
import { type CallSocket, openCallSocket } from '../../support/clients/call-socket.ts'
import { NO_LISTENER_AUTH } from '../../support/fakes/fake-access-control.ts'
import type { BrokerHost } from './broker-host.ts'
import type { SimulatedProcess } from './clock.ts'
import type { ClusterSimulation } from './cluster-simulation.ts'
import { Violation } from './violation.ts'

const BODY_BYTES_MAX = 1024 * 1024
const WAITING_MAX = DEFAULT_ADMISSION_LIMITS['http.max.waiting.requests.per.user']

/**
 * Returns a sender that calls a service's routes on a random broker, over one WebSocket per broker process. The
 * connection of a killed process goes silent, so its calls time out.
 */
export function toAnySocket(simulation: ClusterSimulation, service: 'jobs' | 'locks'): SendRequest {
  const sockets = new Map<SimulatedProcess, Promise<CallSocket>>()
  return (method, path, { body, headers } = {}) =>
    simulation.callRandomBroker(async (host) => {
      const socket = await getOrCreate(sockets, host.process, () => connect(simulation, host, service))
      const { status, text } = await socket.call(method, `/v1/${path}`, body && JSON.stringify(body), headers)
      simulation.countEvent(`${service}: socketCalls`)
      return { status, body: JSON.parse(text) }
    })
}

/**
 * Serves one connection in memory, with the broker's own scheduling, parsing and validation. It replaces only
 * `HttpListener`, which binds a real port and imports code on demand.
 */
async function connect(
  simulation: ClusterSimulation,
  host: BrokerHost,
  service: 'jobs' | 'locks',
): Promise<CallSocket> {
  const { process, name } = host
  const environment = host.environment!
  const fail = (message: string, fields = {}): void => {
    if (process.isAlive) simulation.fail(new Violation(`${name}: ${message} ${JSON.stringify(fields)}`))
  }
  const logger = { ...simulation.events.loggerOf(name), error: fail }
  const options = { environment, logger, security: NO_LISTENER_AUTH, bodyBytesMax: BODY_BYTES_MAX }
  const routes = new HttpRoutes()
  routes.add(...(await host[service].load()).routes)
  const table = new RouteTable(routes, environment)
  await table.addLoaded()
  const owner: ConnectionOwner = {
    stats: new HttpRequestStats(environment),
    connections: new Set(),
    isReleasing: () => false,
    start(exchange) {
      if (exchange instanceof HttpExchange) return environment.defer(() => new SocketConnection(exchange))
      const match = table.find(exchange)!
      exchange.route = match.route
      void serveRoute(exchange, match, options)
    },
  }
  const endpoint = new Endpoint('http', options, {
    connectionsLimitName: 'http.max.connections',
    connectionsMax: 1,
    waitingMax: WAITING_MAX,
    waitingPerUserMax: WAITING_MAX,
  })
  const client: Socket = memorySocket((bytes) => process.defer(() => server.push(bytes)))
  const server = memorySocket((bytes) => process.defer(() => client.push(bytes)))
  server.on('close', () => fail('closed the WebSocket of a valid client'))
  const slot = endpoint.accept('client', () => server.destroy())!
  endpoint.logIn(slot, ANONYMOUS.name)
  const connection = new HttpConnection(server, slot, ANONYMOUS, owner)
  createServer((request, response) => connection.receive(request, response)).emit('connection', connection)
  connection.on('data', connection.collectBody)
  return await openCallSocket(`http://${name}`, {}, { createConnection: () => client })
}

/** Returns one end of a connection. It has no idle timeout. */
function memorySocket(send: (bytes: Buffer) => void): Socket {
  const stream = new Duplex({
    read() {},
    write(bytes: Buffer, _encoding, done) {
      send(bytes)
      done()
    },
  })
  return Object.assign(stream, { setTimeout: () => stream }) as unknown as Socket
}
