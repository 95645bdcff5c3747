import { UNRESTRICTED_ACCESS } from '../../../src/state-machine/service/service-access.ts'
import { type PortDependencies, ServicePort } from '../../../src/state-machine/service/service-port.ts'

type Requests<Command, Reply, Query> = Pick<
  ServicePort<Command, Reply, Query>,
  'submit' | 'query' | 'isUnused' | 'isLeaderFor'
>

/** Returns a port whose requests go to the given functions instead of state machines. Default: a remote leader. */
export function fakeServicePort<Command, Reply, Query = never>(
  dependencies: Partial<PortDependencies<Command, Reply>>,
  requests: Partial<Requests<Command, Reply, Query>>,
): ServicePort<Command, Reply, Query> {
  const port = new ServicePort<Command, Reply, Query>()
  port.attach({ access: UNRESTRICTED_ACCESS, ...dependencies }, null)
  return Object.assign(port, requests)
}
