import { builtFile } from '../support/runtime/package-root.ts'
import { describeExamples } from './describe-examples.ts'
import { describeScenarios } from './describe-scenarios.ts'

describeExamples({
  language: 'js',
  application: [process.execPath, 'examples/javascript/app.js'],
  commandsFor: (blocks) => blocks.map((code) => [process.execPath, '--input-type=module', '--eval', code]),
})
describeScenarios({
  title: 'JavaScript',
  driverCommand: () => [process.execPath, builtFile('test/sdk/drivers/javascript.js')],
})
