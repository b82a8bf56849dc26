# Descriptions of the fields of jobs and workflows. The type annotation in schema.go defines the keys.

job:
  doc: A job is a task that runs to completion, on a schedule, after other jobs or on demand, in Metronome's format.
  fields:
    $schema: &schemaURL {doc: "The location of this JSON Schema, which only editors use.", type: string, readOnly: true}
    id: The ID of the job, such as /reports/daily, for which Metronome's API takes the name reports.daily instead.
    dependencies:
      doc: The jobs that must all succeed before this job starts, as an alternative to schedules.
      fields:
        id: The ID of the other job.
    description: &description A description for people.
    labels: &labels Metadata for other tools, and the STADION_ labels that enable extensions.
    run: &run
      doc: The task to run.
      fields:
        args: The arguments for the entrypoint of the image.
        artifacts:
          doc: &fetch The files to download into the sandbox before the task starts.
          fields:
            cache: &cache Whether the agent keeps the file for later runs.
            executable: &executable Whether the file is made executable.
            extract: &extract Whether an archive is unpacked.
            uri: &uri The address of the file.
        cmd: The command line to run with /bin/sh -c.
        cpus: The number of CPUs reserved for the task, which may be a fraction.
        disk:
          doc: The disk space in MiB, which the API requires and which the command line and the web UI set to 0.
          required: false
          default: 0
        docker:
          doc: The image to run with the Docker daemon.
          fields:
            forcePullImage: &forcePull Whether the image is pulled before every run, even if the agent has it.
            image: &image The name of the image, such as alpine:3.20.
            parameters: &parameters
              doc: Additional options for docker run.
              fields:
                key: The name of the option, without the leading hyphens.
                value: The value of the option.
            privileged: Whether the container runs with all privileges on the agent.
        env:
          doc: The environment variables, each either a string or a reference to a secret.
          type: "*string|object"
          fields:
            secret: {doc: The name of the entry in secrets that holds the value., type: string, required: true}
        gpus: The number of GPUs reserved for the task.
        maxLaunchDelay: The maximum number of seconds between two attempts, of which at most 300 are used.
        mem: The memory in MiB reserved for the task.
        networks:
          doc: The networks that the container joins, by default the network of the agent.
          fields:
            labels: &networkLabels Metadata that is passed to the network plugin.
            mode: Whether the task uses the agent's network, a bridge or a named network.
            name: The name of the network, for the mode container.
        placement:
          doc: The agents on which the task may run.
          fields:
            constraints:
              doc: The rules that an agent must satisfy.
              fields:
                attribute: The agent attribute, or hostname, @region or @zone.
                operator: The comparison, where LIKE and UNLIKE take a regular expression.
                value: The value to compare with.
        restart:
          doc: Whether a failed run is attempted again, by default never.
          fields:
            activeDeadlineSeconds: The number of seconds after the start of the run in which attempts are repeated.
            policy: Whether another attempt follows a failure.
        secrets:
          doc: The secrets that variables and volumes refer to, by name.
          fields:
            source: "The location of the secret, as `[PROVIDER:]PATH[@KEY]`."
        taskKillGracePeriodSeconds: The number of seconds between SIGTERM and SIGKILL when the task is stopped.
        ucr:
          doc: The image to run with the Mesos containerizer, as an alternative to docker.
          fields:
            image:
              doc: The container image.
              fields:
                forcePull: *forcePull
                id: *image
                kind: The format of the image, of which only docker can be run.
                pullConfig:
                  doc: The registry configuration, which Metronome does not support.
                  fields:
                    secret: The name of the entry in secrets that holds a Docker config.json.
            privileged: A setting of Metronome that has no effect.
        user: &user The Unix user that runs the task.
        volumes:
          doc: The volumes, each with either hostPath and mode, secret, or content.
          fields:
            containerPath: &containerPath The path at which the volume appears in the container.
            content: The text of a configuration file, which is mounted read-only.
            hostPath: &hostPath The path on the agent.
            mode: Whether the volume is read-only or writable.
            secret: The name of the entry in secrets whose value is mounted as a file.
    schedules:
      doc: The schedule of the job, as a list of at most one entry.
      fields:
        id: The name of the schedule.
        concurrencyPolicy: &policy Whether a scheduled run may start while an earlier run is still active.
        cron: &cron The times at which to run, as a cron expression such as "30 2 * * *".
        enabled: &enabled Whether the schedule starts runs.
        nextRunAt: &nextRunAt {doc: The time of the next run., type: string, readOnly: true}
        startingDeadlineSeconds: &deadline The number of seconds by which a run may be late before it is skipped.
        timezone: &zone {doc: "The time zone of the cron expression, such as Europe/Berlin.", default: UTC}
        timeZone: &otherZone The spelling of timezone that the DC/OS command line uses.
    activeRuns: {doc: The runs that have not finished., type: array, readOnly: true}
    history: {doc: The finished runs., type: object, readOnly: true}
    historySummary: {doc: The numbers of successful and failed runs., type: object, readOnly: true}

workflow:
  doc: A workflow is a graph of steps that run to completion, on a schedule or on demand.
  fields:
    $schema: *schemaURL
    id: The ID of the workflow, written like that of a job.
    description: *description
    labels: *labels
    parallelism: The maximum number of tasks of one run that are active at the same time.
    parameters: The names and default values of the parameters, which tasks read from $PARAM_<name>.
    schedule:
      doc: The times at which the workflow starts.
      fields:
        concurrencyPolicy: *policy
        cron: *cron
        enabled: *enabled
        nextRunAt: *nextRunAt
        startingDeadlineSeconds: *deadline
        timezone: *zone
        timeZone: *otherZone
    steps:
      doc: The steps, each with either run or job.
      fields:
        after: The IDs of the steps that must finish first.
        forEach: The parameter or <step>.<output> that holds a list, for each item of which one task runs.
        id: The name of the step, which is unique in the workflow.
        job: The ID of a job whose task the step runs.
        maxFailures: The number of forEach items that may fail, or their fraction if it is below 1.
        retry:
          doc: How a failed task is attempted again.
          fields:
            attempts: The maximum number of attempts, including the first.
            factor: The factor by which the pause grows after each failure.
            pauseSeconds: The number of seconds to wait after the first failure.
        run: *run
        timeoutSeconds: The number of seconds after which an attempt is killed, or 0 for no limit.
        trigger: Which results of the steps in after start this step.
        when:
          doc: A condition without which the step is skipped.
          fields:
            op: The comparison.
            output: The <step>.<output> to compare.
            parameter: The parameter to compare, as an alternative to output.
            value: The constant to compare with, which is a list for the comparison "in".

chronos-job:
  doc: A Chronos job is a task that runs to completion, on a schedule or after other jobs, in Chronos's format.
  fields:
    $schema: *schemaURL
    name: The name of the job.
    arguments: The arguments that are appended to the command.
    async: {doc: Whether the task reports its result with an API call instead of its exit code., deprecated: true}
    command: The command to run.
    concurrent: Whether a scheduled run may start while an earlier run is still active.
    constraints: The rules that an agent must satisfy, each written as [attribute, EQUALS or LIKE or UNLIKE, value].
    container:
      doc: The container image, networks and volumes.
      fields:
        forcePullImage: *forcePull
        image: *image
        network: Whether the task uses the agent's network, a bridge or a named network.
        networkInfos:
          doc: The named networks that the container joins.
          fields:
            labels:
              doc: *networkLabels
              fields:
                key: The name of the label.
                value: The value of the label.
            name: The name of the network.
            portMappings:
              doc: The ports of the container that are published on the agent.
              fields:
                containerPort: The port inside the container.
                hostPort: The port on the agent.
                protocol: {doc: The transport protocol of the port., default: tcp}
            protocol: The IP version of the network.
        networkName: {doc: "The name of a network, which networkInfos replaces.", deprecated: true}
        parameters: *parameters
        type: The containerizer, which is DOCKER or MESOS.
        volumes:
          doc: The volumes, each with either hostPath or external.
          fields:
            containerPath: *containerPath
            external:
              doc: A volume on a storage system outside the agent.
              fields:
                name: The name of the volume in the storage system.
                options:
                  doc: The options of the volume driver.
                  fields:
                    key: The name of the option.
                    value: The value of the option.
                provider: The name of the Docker volume driver.
            hostPath: *hostPath
            mode: {doc: Either RO for a read-only volume or RW for a writable one., default: RW}
    cpus: The number of CPUs reserved for the task, or 0 for the server's default.
    dataProcessingJobType: A setting of Chronos that has no effect.
    description: *description
    disabled: Whether the job is paused.
    disk: The disk space in MiB, or 0 for the server's default.
    environmentVariables:
      doc: The environment variables.
      fields:
        name: The name of the variable.
        value: The value of the variable.
    epsilon: The maximum age of a missed time that still runs in Chronos 2, such as PT15M.
    errorCount: The number of failed runs.
    errorsSinceLastSuccess: The number of failed runs since the last successful one.
    executor: The command of a custom Mesos executor.
    executorFlags: The flags that are passed to the custom executor.
    fetch:
      doc: *fetch
      fields:
        cache: *cache
        executable: *executable
        extract: *extract
        output_file: The name of the file in the sandbox.
        uri: *uri
    highPriority: Whether runs of this job are placed before those of other jobs.
    lastError: The time of the last failed run.
    lastSuccess: The time of the last successful run.
    maxCompletionTime: The number of seconds after which an attempt is killed, or 0 for no limit.
    mem: The memory in MiB, or 0 for the server's default.
    owner: The comma-separated email addresses that are notified of failures.
    ownerName: The name of the owner.
    parents: The jobs that must all succeed before this job starts, as an alternative to schedule.
    retries: The number of additional attempts after a failure.
    runAsUser: *user
    schedule: The times at which to run, as an ISO 8601 repeating interval such as R/2026-01-01T02:00:00Z/P1D.
    scheduleTimeZone: The time zone of the schedule, such as Europe/Berlin.
    shell: Whether the command runs in a shell.
    softError: Whether dependent jobs also start after a failure.
    successCount: The number of successful runs.
    taskInfoData: The data that is passed to the custom executor instead of the flags and the command.
    uris: {doc: "The addresses of files to download, which fetch replaces.", deprecated: true}
