import { REPLACING_OPTION } from '../../../src/model/broker/broker-state.ts'

const BROKER_RESOURCE = 4
const APPEND = 2

/** The IncrementalAlterConfigs request of `millrace broker replace`. It fails until the broker is fenced. */
export function replacementRequest(id: number) {
  const configs = [{ name: REPLACING_OPTION, configOperation: APPEND, value: `${id}` }]
  return { resources: [{ resourceType: BROKER_RESOURCE, resourceName: '', configs }], validateOnly: false }
}
