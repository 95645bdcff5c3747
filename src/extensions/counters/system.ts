import { countedTopicRights } from '../../base/service-rights.ts'
import { defineSystem } from '../../machine/system/system.ts'
import type { CounterCommand, CounterQuery, CounterReply } from './counter-command.ts'
import { type CounterEvent, counterCodec } from './counter-event.ts'
import { COUNTER_METRICS } from './counter-metrics.ts'
import { MACHINE_COUNT } from './counter-name.ts'
import { recountRoute } from './history/recount-route.ts'
import { CounterMachine } from './machine.ts'
import { namespacesRoute } from './namespaces/route.ts'
import { partsRoutes } from './parts/routes.ts'
import { counterCommands } from './resp/counter-commands.ts'
import { counterRoutes } from './routes.ts'
import { SettingsReconciler } from './settings/reconciler.ts'
import { settingsRoutes } from './settings/routes.ts'
import { sketchRoutes } from './sketches/routes.ts'
import { TopicDigest } from './topic-digest.ts'

/** Counters: each is owned by one machine, by its namespace and name. */
export const counters = defineSystem<
  CounterCommand,
  CounterEvent,
  CounterReply,
  CounterQuery,
  CounterMachine
>({
  name: 'counters',
  partitionCount: MACHINE_COUNT,
  codec: counterCodec,
  memorySplit: { responses: 30, outbox: 0, settings: 8 },
  begin: (agenda, _leastToken, memory) => new CounterMachine(agenda, memory),
  metrics: COUNTER_METRICS,
  beginWorker: ({ settings }, { environment }, port) => new SettingsReconciler(settings, port, environment),
  faces: (port) => ({
    routes: [
      namespacesRoute(port),
      ...counterRoutes(port),
      ...sketchRoutes(port),
      ...settingsRoutes(port),
      ...partsRoutes(port),
      recountRoute(port),
    ],
    methods: [],
    commands: counterCommands(port),
  }),
  sources: {
    reads: (_topic, { isCounted }) => isCounted,
    definitionOf: (topic, { counterOwner }) => ({ owner: counterOwner, rights: countedTopicRights(topic) }),
    startsAt: 'earliest',
    beginDigest: (topic, machineOf, isFine) => new TopicDigest(topic, machineOf, isFine),
  },
})
