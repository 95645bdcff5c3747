import { builtFile } from '../support/runtime/package-root.ts'
import { describeScenarios } from './describe-scenarios.ts'

describeScenarios('the JavaScript SDK', () => [process.execPath, builtFile('test/sdk/drivers/javascript.js')])
