name: Something is wrong
description: An app does not run as it should, a client does not get what it expects, a server stops
body:
  - type: textarea
    id: what
    attributes:
      label: What did you do, what happened, what did you expect?
      description: The request as you sent it (curl -i) and its answer help most.
    validations:
      required: true
  - type: textarea
    id: explain
    attributes:
      label: What does Stadion say?
      description: "GET /v2/apps/ID/explain (for a pod: /v2/pods/ID::explain), and the lines of the log around it. Leave out secrets."
      render: text
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: stadion --version
      description: What that command prints, and the version of Mesos
    validations:
      required: true
