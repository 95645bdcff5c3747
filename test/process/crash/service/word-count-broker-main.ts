import { parseArgs } from 'node:util'
import { systemEnvironment } from '../../../../src/base/environment.ts'
import { BrokerOptions } from '../../../../src/broker/options/broker-options.ts'
import { Broker } from '../../../../src/broker/startup/broker.ts'
import { createBrokerLogger } from '../../../../src/cli/start/broker-logger.ts'
import { wordCountService } from '../../../support/fakes/word-count-service.ts'
import { MACHINES, SIZES } from './settings.ts'

/**
 * A broker that hosts the word-count test service. Accepts the arguments of `millrace start` and logs only
 * errors.
 */
const { values } = parseArgs({
  allowPositionals: true,
  options: {
    data: { type: 'string', default: '' },
    listen: { type: 'string', default: '' },
    json: { type: 'boolean' },
    set: { type: 'string', multiple: true, default: [] },
  },
})
const settings = values.set.map((pair) => [
  pair.slice(0, pair.indexOf('=')),
  pair.slice(pair.indexOf('=') + 1),
])
const service = wordCountService(MACHINES)
const broker = await Broker.start({
  options: BrokerOptions.from({
    'log.dirs': values.data,
    listeners: `PLAINTEXT://${values.listen}`,
    ...Object.fromEntries(settings),
  }),
  environment: systemEnvironment,
  logger: createBrokerLogger({
    level: 'error',
    format: 'json',
    hasColour: false,
    wallMs: () => systemEnvironment.wallMs(),
    write: (line) => process.stderr.write(line),
  }),
  processId: process.pid,
  services: [{ ...service, open: (dependencies) => service.open({ ...dependencies, sizes: SIZES }) }],
})
process.on('SIGTERM', () => void broker.close().then(() => process.exit(0)))
const listeners = broker.listeners.map(({ port }) => ({ port }))
process.stdout.write(`${JSON.stringify({ ready: true, port: listeners[0]!.port, listeners })}\n`)
