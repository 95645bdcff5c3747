import { defineService } from '../../state-machine/service/define-service.ts'
import { COUNTER_ENABLE } from './counter-enable-option.ts'
import { COUNTER_METRICS } from './counter-metrics.ts'
import { COUNTER_PARTITION_COUNT } from './counter-name.ts'
import { counterRoutes } from './http/counter-routes.ts'
import { multiClusterRoutes } from './http/multi-cluster-routes.ts'
import { recountRoute } from './http/recount-route.ts'
import { counterSettingsRoutes } from './http/settings-routes.ts'
import { sketchRoutes } from './http/sketch-routes.ts'
import { counterCommands } from './resp/counter-commands.ts'
import type { CounterCommand, CounterQuery, CounterReply } from './state/counter-command.ts'
import { type CounterEvent, counterCodec } from './state/counter-event.ts'
import { CounterMachine } from './state/counter-machine.ts'
import { IncrementDigest } from './state/increment-digest.ts'
import { SettingsReconciler } from './worker/settings-reconciler.ts'

/** The built-in counter service. Counters are sharded across its state machines by namespace and name. */
export const counterService = defineService<
  CounterCommand,
  CounterEvent,
  CounterReply,
  CounterQuery,
  CounterMachine
>({
  name: 'counters',
  partitionCount: COUNTER_PARTITION_COUNT,
  codec: counterCodec,
  memorySplit: { responses: 30, outbox: 0, settings: 8 },
  createMachine: (timerQueue, _tokenMin, memory) => new CounterMachine(timerQueue, memory),
  metrics: COUNTER_METRICS,
  startWorker: ({ settings }, { environment }, port) => new SettingsReconciler(settings, port, environment),
  endpoints: (port) => ({
    routes: [
      ...counterRoutes(port),
      ...sketchRoutes(port),
      ...counterSettingsRoutes(port),
      ...multiClusterRoutes(port),
      recountRoute(port),
    ],
    methods: [],
    commands: counterCommands(port),
  }),
  sources: {
    reads: (_topic, { sourceValues }) => COUNTER_ENABLE.name in sourceValues,
    definitionOf: (topic, { sourceValues, sourceOwners }) => ({
      owner: sourceOwners?.[COUNTER_ENABLE.name],
      permissions: COUNTER_ENABLE.permissions(topic, sourceValues[COUNTER_ENABLE.name]),
    }),
    startsAt: 'earliest',
    createDigest: (topic, machineOf, isPerRecord) => new IncrementDigest(topic, machineOf, isPerRecord),
  },
})
