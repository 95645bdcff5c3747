import { Logger } from '@nestjs/common'
import type { RunningJob } from 'millrace-client'
import { Processor } from 'millrace-client/nestjs'

export interface Welcome {
  name: string
}

@Processor('welcome', { concurrency: 10 })
export class WelcomeProcessor {
  private readonly logger = new Logger(WelcomeProcessor.name)

  async process(job: RunningJob<Welcome>) {
    this.logger.log(`welcome, ${job.payload.name}`)
    return 'sent'
  }
}
