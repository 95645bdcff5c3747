// An application that publishes numbered records until its input ends, and prints the number of each acknowledged one.
import { setTimeout } from 'node:timers/promises'
import { Millrace } from 'millrace-client'

const millrace = new Millrace()
process.stdin.on('end', () => process.exit()).resume()
for (let number = 0; ; number++) {
  try {
    await millrace.records.publish('ledger', { number })
    console.log(number)
  } catch (error) {
    console.error(error.message)
  }
  await setTimeout(50)
}
