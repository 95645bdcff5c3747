// Loads the code that a broker imports on first use. A manual clock would run on during such an import.
import '../../../src/broker/api/groups/consumer-groups.ts'
import '../../../src/broker/api/groups/share-groups.ts'
import '../../../src/broker/api/groups/streams-groups.ts'
import '../../../src/broker/share/share-delivery.ts'
import '../../../src/broker/share/state/share-state-client.ts'
import '../../../src/broker/share/state/share-state-machine.ts'
