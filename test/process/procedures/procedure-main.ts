import { runInNamespace } from '../chaos/linux-namespaces.ts'
import { Machine } from './machine.ts'
import { PROCEDURES } from './procedures.ts'

/* Runs the procedure that the argument names. Commands and their output go to stdout, and broker logs to stderr. */

async function main(): Promise<boolean> {
  await PROCEDURES[process.argv[2]!]!(Machine.createAll())
  console.log('passed')
  return true
}

process.exit((await runInNamespace(main)) ? 0 : 1)
