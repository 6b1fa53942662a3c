name: lambda-on-eks
description: The platform and one function, on the EKS cluster of another stack
runtime: python
